/* The model's variables, and words for them. Sets of nodes and of rounds are bit masks.
 *
 * The bounds come from CMakeLists.txt:
 *   NODES      at most 5; all are voters of round 0, which node 0 has opened in term 0
 *   TERMS      after term 0
 *   PROPOSALS  after round 0, opened or not; at most 4, or 3 with LIVENESS
 *   ENDS       nodes that crash or leave; cuts are not limited
 *   LEASES     0: no connections, promises or workers while faults go on; a voter answers anybody at any time.
 *              That allows more histories in fewer states, but says nothing of one_world.
 *   LIVENESS   1: faults may cease, and one more term and one more proposal are allowed then
 *   SPARES     1: round 0 has only nodes 0 and 1, and a proposal may be a revision
 */
#if NODES > 5 || PROPOSALS + LIVENESS > 4
#error "NODES_THAT and ANY_ROUND count to five"
#endif
#define ROUNDS (1 + PROPOSALS + LIVENESS)
#define NOBODY NODES
#define EVERYBODY ((1 << NODES) - 1)
#if SPARES
#define FIRST_VOTERS 3
#define OTHERS_RUN 0
#else
#define FIRST_VOTERS EVERYBODY
#define OTHERS_RUN LEASES
#endif

mtype = {
    NONE, WORKERS_OUTLIVE_LEASE, LEASE_WITHOUT_QUORUM, VOTES_TWICE, VOTES_FOR_STALE, ASKS_OPENED_ONLY,
    HALF_ELECTS, OPENS_UNASKED, ACCEPTS_EARLIER_TERM, FORGETS_ACCEPTED, FORGETS_OWN_ROUND, CLINGS_TO_PROPOSAL,
    DOES_NOT_WAIT, PROXY_FOR_LIVING, STALE_SUCCESSOR, CONTINUES_WITHOUT_QUORUM, REVISES_UNASKED
};
#define SEEDED(fault) (FAULT == fault)

typedef Round {
    byte in_term;
    byte coordinator;
    byte voters = FIRST_VOTERS;
    byte spare;   /* the voter that runs no workers, as a set */
    byte revises; /* the round whose workers run on, as a set; empty unless this is a revision */
    byte after /* the rounds whose voters decide on it */
};
Round round[ROUNDS]; /* in the order in which they were proposed */
byte proposed;       /* the last of them */
byte opened = 1;     /* which of them; no node can see this */
byte alive = EVERYBODY;
bool calm;           /* faults have ceased */

#if LEASES
#define AT_FIRST 0
#else
#define AT_FIRST NOBODY
#endif

/* Of each node. The last value of a list fills the array. */
byte term[NODES];                   /* Ballot::promised */
byte knows[NODES] = 1;              /* Ballot::rounds: the last one known to be opened, and those that may be */
byte leader[NODES] = {0, AT_FIRST}; /* who has its connection and its promise; itself if it coordinates */
byte runs[NODES] = {LEASES, LEASES, OTHERS_RUN}; /* the round for which it has a lease, if any */

/* Of a candidate or coordinator */
byte votes[NODES];          /* for itself, later for its proposal */
byte proxies[NODES];        /* Quorum::proxies */
byte basis[NODES] = {1, 0}; /* Quorum::rounds */
byte proposal[NODES];       /* a set of one round, or empty */
bool recent[NODES];         /* its last proposal may be younger than L */

/* Used within one step */
byte chosen;
hidden byte i, j;

#define ONLY(x) (1 << (x))
#define HAS(set, x) (((set) >> (x)) & 1)
#define SIZE(set) size_of[set]
#define LAST(set) last_of[set]
#define FIRST(set) last_of[(set) & -(set)]
hidden byte size_of[32] = {0,1,1,2,1,2,2,3,1,2,2,3,2,3,3,4,1,2,2,3,2,3,3,4,2,3,3,4,3,4,4,5};
hidden byte last_of[32] = {0,0,1,1,2,2,2,2,3,3,3,3,3,3,3,3,4,4,4,4,4,4,4,4,4,4,4,4,4,4,4,4};

#define WHEN(condition, effect) if :: (condition) -> effect :: else fi
#define EACH_NODE(n) for (n : 0 .. NODES - 1)
#define NODE_IF(f, n, a) (n < NODES && f(n % NODES, a) -> ONLY(n) : 0)
#define NODES_THAT(f, a) (NODE_IF(f, 0, a) | NODE_IF(f, 1, a) | NODE_IF(f, 2, a) | NODE_IF(f, 3, a) | NODE_IF(f, 4, a))
#define OF_ROUND(f, r, ...) (r < ROUNDS -> f(r % ROUNDS, __VA_ARGS__) : 0)
#define ANY_ROUND(f, ...) (OF_ROUND(f, 0, __VA_ARGS__) | OF_ROUND(f, 1, __VA_ARGS__) | OF_ROUND(f, 2, __VA_ARGS__) | \
                           OF_ROUND(f, 3, __VA_ARGS__) | OF_ROUND(f, 4, __VA_ARGS__))

#define LIVES(n) HAS(alive, n)
#define LEADS(n) (leader[n] == n)
#define SEARCHES(n) (leader[n] == NOBODY && LIVES(n))
#define STANDS(n) (leader[n] == NOBODY && votes[n])
#define FOLLOWS(n, c) (leader[n] == c)
#define WITH(c) NODES_THAT(FOLLOWS, c)
#define LINKED (LEASES || calm)
#define HEARS(n, c) ((FOLLOWS(n, c) || (!LINKED && SEARCHES(n))) && term[n] <= term[c])
#define HERE(c) NODES_THAT(HEARS, c)
#define HAS_OPENED(c) (round[LAST(basis[c])].in_term == term[c])
#define MAY_END (!calm && NODES - SIZE(alive) < ENDS)

#define NUMBER(r) (round[r].in_term * ROUNDS + r) /* Generation */
#define VOTERS_IF_IN(r, rounds) (HAS(rounds, r) -> round[r].voters : 0)
#define VOTERS(rounds) ANY_ROUND(VOTERS_IF_IN, rounds)
#define MEMBERS(r) (round[r].voters & ~round[r].spare)
#define WORLD(r) (round[r].revises -> round[r].revises : ONLY(r))
#define REVISES(c) (SPARES && round[LAST(proposal[c])].revises)
#define KEEPS_ROUND(c) (LEADS(c) && HAS_OPENED(c) && (!proposal[c] || REVISES(c)))

#define MARGIN(r, nodes) (2 * SIZE(round[r].voters & (nodes)) - SIZE(round[r].voters))
#define HALF(r, nodes) (MARGIN(r, nodes) >= 0)
#define FALLS_SHORT(r, rounds, nodes) (HAS(rounds, r) && MARGIN(r, nodes) + SEEDED(HALF_ELECTS) <= 0)
#define MAJORITIES(rounds, nodes) (!ANY_ROUND(FALLS_SHORT, rounds, nodes))
#define ENOUGH(c, nodes) /* Quorum::enough */ \
    (HAS_OPENED(c) -> HALF(LAST(basis[c]), nodes | proxies[c]) : MAJORITIES(basis[c], nodes | proxies[c]))

inline stop_workers(c) {
    EACH_NODE(i) { WHEN(leader[i] == c, runs[i] = 0) };
    skip
}

/* A proposal that nobody has accepted leaves no trace, and does not count against the bound. */
inline withdraw(c) {
    if
    :: proposal[c] == ONLY(proposed) && votes[c] == ONLY(c) ->
        round[proposed].in_term = 0;
        round[proposed].coordinator = 0;
        round[proposed].voters = FIRST_VOTERS;
        round[proposed].spare = 0;
        round[proposed].revises = 0;
        round[proposed].after = 0;
        proposed--
    :: else
    fi;
    proposal[c] = 0;
    votes[c] = 0
}

inline forget_office(n) {
    withdraw(n);
    proxies[n] = 0;
    basis[n] = 0;
    recent[n] = false
}

/* Its followers keep their leases until they notice. */
inline leave_office(n) {
    forget_office(n);
    leader[n] = NOBODY;
    runs[n] = 0
}

inline end_process(n) {
    leave_office(n);
    alive = alive & ~ONLY(n);
    term[n] = 0;
    knows[n] = 0
}
