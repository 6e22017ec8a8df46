/* The election and the opening of rounds: the seven rules of src/core/election/README.md, in their order.
 *
 * state.pml has the variables and bounds, properties.pml what is checked, README.md what is left out.
 * Each rule is a few steps of the form `guard -> effect`. Any step whose guard holds may be the next, or may never
 * happen: so messages are late or lost. SEEDED(x) is false, but in the test that expects fault x to be found.
 */
#include "state.pml"
#include "properties.pml"

/* ---- 1. Workers need a lease. (Agent, Leases) ---- */

inline join(n, c) {
    LINKED && SEARCHES(n) && LEADS(c) && term[n] <= term[c] ->
    printf("%d joins %d\n", n, c);
    forget_office(n);
    leader[n] = c
}

/* n gives up on c after L of silence or more, or sees its session end. Its lease is over, and so is its promise. */
inline lose_coordinator(n, c) {
    leader[n] == c && (!calm || !LEADS(c)) ->
    printf("%d loses %d\n", n, c);
    leader[n] = NOBODY;
    WHEN(!SEEDED(WORKERS_OUTLIVE_LEASE), runs[n] = 0);
    WHEN(knows[n] & (proposal[c] -> proposal[c] : basis[c]), recent[c] = false); /* see rule 2 */
    WHEN(LEADS(c) && !SEEDED(LEASE_WITHOUT_QUORUM), end_leases_without_quorum(c))
}

/* ---- 2. Leases need a quorum. (Quorum::until) ---- */

/* The promise: a voter stands or votes only when it has lost its coordinator. */
#define FREE_TO_VOTE(n) SEARCHES(n)

/* For L after a proposal, all its voters count: whoever knows of it has promised since (Quorum::agreed). */
inline end_leases_without_quorum(c) {
    WHEN(!LEADS(c) || !(recent[c] || HALF(LAST(basis[c]), WITH(c) | proxies[c])), stop_workers(c))
}

/* Workers without a lease are only paused. They continue if their coordinator regains its quorum with the round still
 * open. The model does not remember who was paused, so any node of that round may. (Interruption) */
inline continue_workers(n, c) {
    LEASES && !calm && leader[n] == c && KEEPS_ROUND(c) && !runs[n] && HAS(MEMBERS(LAST(basis[c])), n) &&
    (HALF(LAST(basis[c]), WITH(c) | proxies[c]) || SEEDED(CONTINUES_WITHOUT_QUORUM)) ->
    printf("%d continues round %d\n", n, LAST(basis[c]));
    runs[n] = WORLD(LAST(basis[c]));
    check_safety()
}

/* c hears of a later term. It closes its connections when its own workers are gone. */
inline step_down(c, n) {
    LEADS(c) && term[n] > term[c] ->
    printf("%d steps down\n", c);
    leave_office(c)
}

/* ---- 3. A voter votes once in a term, for a candidate that knows its rounds. (Ballot::would_vote_for) ---- */

#define UP_TO_DATE(c, rounds) (NUMBER(LAST(knows[c])) >= NUMBER(LAST(rounds)))

inline vote(n, c) {
    STANDS(c) && FREE_TO_VOTE(n) && HAS(VOTERS(knows[c]) & ~votes[c], n) &&
    (term[c] > term[n] || (SEEDED(VOTES_TWICE) && term[c] == term[n])) &&
    (UP_TO_DATE(c, knows[n]) || SEEDED(VOTES_FOR_STALE)) ->
    printf("%d votes for %d\n", n, c);
    WHEN(term[c] > term[n], forget_office(n));
    term[n] = term[c];
    votes[c] = votes[c] | ONLY(n);
    count_votes(c)
}

/* ---- 4. A candidate needs a majority of each round that may have been the last. (Campaign) ---- */

#define MAY_STAND(c) (LIVES(c) && HAS(VOTERS(knows[c]), c))

inline begin_campaign(c, new_term, inherited) {
    printf("%d stands in term %d\n", c, new_term);
    term[c] = new_term;
    proxies[c] = inherited;
    votes[c] = ONLY(c);
    count_votes(c)
}

/* While faults go on, a trial proves nothing: its answers may be old. */
inline stand(c) {
    !calm && FREE_TO_VOTE(c) && MAY_STAND(c) && term[c] < TERMS ->
    begin_campaign(c, term[c] + 1, 0)
}

/* Afterwards voters stand one at a time (`timeout`: no other step is possible), and only if they win the trial. */
#define GRANTS_TRIAL(n, c) (FREE_TO_VOTE(n) && UP_TO_DATE(c, knows[n]))
inline stand_in_turn(c) {
    LIVENESS && calm && timeout && FREE_TO_VOTE(c) && MAY_STAND(c) &&
    MAJORITIES(knows[c], NODES_THAT(GRANTS_TRIAL, c)) ->
    begin_campaign(c, TERMS + 1, 0)
}

#define TO_ASK(c) (SEEDED(ASKS_OPENED_ONLY) -> ONLY(FIRST(knows[c])) : knows[c])
inline count_votes(c) {
    if
    :: MAJORITIES(TO_ASK(c), votes[c] | proxies[c]) ->
        printf("%d is elected\n", c);
        leader[c] = c;
        basis[c] = TO_ASK(c);
        votes[c] = 0
    :: else
    fi
}

/* ---- 5. A round is agreed on before it opens. (VoterMandate, Ballot::accept, Ballot::learn) ---- */

/* This withdraws c's earlier proposal, of which the voters are not told. */
inline ask_voters(c) {
    withdraw(c);
    proposed++;
    printf("%d proposes round %d, voters (mask) %d\n", c, proposed, chosen);
    round[proposed].in_term = term[c];
    round[proposed].coordinator = c;
    round[proposed].voters = chosen;
    chosen = 0;
    round[proposed].after = basis[c];
    proposal[c] = ONLY(proposed);
    votes[c] = ONLY(c)
}

inline propose(c) {
    end_last_round(c);
    ask_voters(c);
    recent[c] = LEASES
}

/* Spare n gets the third vote, or loses it. The workers run on. (VoterMandate::revise_voters) */
inline revise(c, n) {
    SPARES && !calm && KEEPS_ROUND(c) && proposed < PROPOSALS && SIZE(MEMBERS(LAST(basis[c]))) == 2 &&
    (round[LAST(basis[c])].spare == ONLY(n) || (SIZE(VOTERS(basis[c])) == 2 && !HAS(VOTERS(basis[c]), n))) ->
    printf("%d revises the vote of %d\n", c, n);
    chosen = VOTERS(basis[c]) ^ ONLY(n);
    ask_voters(c);
    round[proposed].spare = round[proposed].voters & ONLY(n);
    round[proposed].revises = WORLD(LAST(basis[c]));
    recent[c] = false;
    end_leases_without_quorum(c)
}

/* A proposal that an elected coordinator does not know of was never opened, and is no reason to refuse. */
#define MUST_BE_KNOWN(n, c) \
    (SEEDED(CLINGS_TO_PROPOSAL) && round[LAST(knows[n])].in_term != term[c] -> LAST(knows[n]) : FIRST(knows[n]))

/* It keeps the proposal and its basis, less the rounds before one that it knows was opened. */
inline agree(n, c) {
    proposal[c] && HAS(VOTERS(basis[c]) & ~votes[c], n) &&
    (HEARS(n, c) || (SEEDED(ACCEPTS_EARLIER_TERM) && SEARCHES(n) && !STANDS(n))) &&
    NUMBER(LAST(basis[c])) >= NUMBER(MUST_BE_KNOWN(n, c)) ->
    printf("%d accepts round %d\n", n, LAST(proposal[c]));
    forget_office(n);
    i = FIRST(knows[n]);
    if
    :: SEEDED(FORGETS_ACCEPTED) -> knows[n] = ONLY(i) | proposal[c]
    :: else -> knows[n] = (HAS(basis[c], i) -> basis[c] & ~(ONLY(i) - 1) : basis[c]) | proposal[c]
    fi;
    term[n] = term[c];
    votes[c] = votes[c] | ONLY(n)
}

/* Workers count as running from here on: an assignment may arrive at once, or at any time within its lease. */
inline open_round(c) {
    proposal[c] && (ENOUGH(c, votes[c]) || SEEDED(OPENS_UNASKED) || (SEEDED(REVISES_UNASKED) && REVISES(c))) ->
    printf("%d opens round %d\n", c, LAST(proposal[c]));
    opened = opened | proposal[c];
    basis[c] = proposal[c];
    WHEN(!SEEDED(FORGETS_OWN_ROUND), knows[c] = proposal[c]);
    WHEN(!REVISES(c), proxies[c] = 0);
    proposal[c] = 0;
    votes[c] = 0;
    EACH_NODE(i) { WHEN(LINKED && leader[i] == c && HAS(MEMBERS(LAST(basis[c])), i), runs[i] = WORLD(LAST(basis[c]))) };
    end_leases_without_quorum(c);
    check_safety()
}

/* An assignment tells that a round was opened; so do the word to a spare and that of a coordinator that leaves. */
inline learn(n, c) {
    LEADS(c) && HEARS(n, c) && round[FIRST(basis[c])].in_term >= term[n] &&
    NUMBER(FIRST(basis[c])) > NUMBER(FIRST(knows[n])) ->
    i = FIRST(basis[c]);
    printf("%d learns of round %d\n", n, i);
    forget_office(n);
    knows[n] = ONLY(i) | (NUMBER(LAST(knows[n])) > NUMBER(i) -> ONLY(LAST(knows[n])) : 0);
    term[n] = round[i].in_term
}

/* ---- 6. A round opens only when the last one is dead. (Coordinator, Succession) ---- */

/* Those who are here stop their workers. If another node may still run, a new coordinator waits for L. That ends only
 * leases which nobody renews. It does not wait for a round's coordinator. */
#define AWAITED(r, rounds) (HAS(rounds, r) -> round[r].voters & ~ONLY(round[r].coordinator) : 0)
inline end_last_round(c) {
    stop_workers(c);
    if
    :: !HAS_OPENED(c) && (ANY_ROUND(AWAITED, basis[c]) & alive & ~WITH(c)) && !SEEDED(DOES_NOT_WAIT) ->
        EACH_NODE(j) { recent[j] = false; end_leases_without_quorum(j) }
    :: else
    fi
}

/* ---- 7. A voter that has ended may be voted for. (Quorum::add_proxy, Campaign::accept_handover) ---- */

inline leave(n, c) {
    MAY_END && LEADS(c) && HEARS(n, c) ->
    printf("%d leaves its vote to %d\n", n, c);
    proxies[c] = proxies[c] | ONLY(n);
    withdraw(c);
    WHEN(!SEEDED(PROXY_FOR_LIVING), end_process(n))
}

inline hand_over(c, n) {
    MAY_END && LEADS(c) && HEARS(n, c) && term[c] < TERMS && HAS(VOTERS(basis[c]), n) &&
    MAY_STAND(n) && (UP_TO_DATE(n, basis[c]) || SEEDED(STALE_SUCCESSOR)) ->
    printf("%d hands over to %d\n", c, n);
    stop_workers(c);
    leader[n] = NOBODY;
    begin_campaign(n, term[c] + 1, proxies[c] | ONLY(c));
    end_process(c)
}

/* ---- Who takes these steps ---- */

/* Nodes 1, 2, ... are alike at first, so the first proposal may as well take the lowest of them. */
#define IN_NODE_ORDER(c, nodes) (SPARES || proposed > 0 || (c <= 1 && (nodes | 1) == 2 * ONLY(LAST(nodes)) - 1))

active [NODES] proctype node() {
    byte me = _pid;
end:
    do
    :: d_step { stand(me) }
    :: atomic { stand_in_turn(me) }
    :: atomic { /* any of those who are here make the next round */
        !calm && LEADS(me) && proposed < PROPOSALS && IN_NODE_ORDER(me, ONLY(me)) && ENOUGH(me, HERE(me)) ->
        chosen = HERE(me);
        do
        :: chosen != ONLY(me) -> chosen = (((chosen & ~ONLY(me)) - 1) & HERE(me)) | ONLY(me) /* the next subset */
        :: IN_NODE_ORDER(me, chosen) -> break
        od;
        skip;
        d_step { propose(me) }
    }
    :: atomic { /* when faults have ceased, all of them do */
        LIVENESS && calm && timeout && LEADS(me) && proposed <= PROPOSALS && !ALL_RUN ->
        d_step { chosen = HERE(me); propose(me) }
    }
    :: d_step { open_round(me) }
    :: d_step { continue_workers(me, me) }
    :: d_step { (LEASES || LIVENESS) && MAY_END && LIVES(me) -> printf("%d crashes\n", me); end_process(me) }
    :: d_step { LIVENESS && !calm && ENOUGH_ARE_LEFT(me) -> printf("faults cease\n"); calm = true }
    od
}

active [NODES * (NODES - 1)] proctype pair() {
    byte me = _pid % NODES, peer = (_pid + _pid / NODES) % NODES;
end:
    do
    :: d_step { join(me, peer) }
    :: d_step { lose_coordinator(me, peer) }
    :: d_step { continue_workers(me, peer) }
    :: d_step { step_down(me, peer) }
    :: d_step { vote(me, peer) }
    :: d_step { revise(me, peer) }
    :: d_step { agree(me, peer) }
    :: d_step { learn(me, peer) }
    :: d_step { leave(me, peer) }
    :: d_step { hand_over(me, peer) }
    od
}
