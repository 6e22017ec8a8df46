# The election's model, searched by Spin (README.md). Nothing is built beforehand.
function(ddl_model_test name)
  add_test(NAME model/${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check ${ARGN})
  set_tests_properties(model/${name} PROPERTIES LABELS "model;further_search" TIMEOUT 600)
  ddl_computing_tests(model/${name})
endfunction()

function(ddl_model_fault rule fault property)
  string(TOLOWER ${fault} name)
  ddl_model_test(rule_${rule}_${name} ${ARGN} ${fault} ${property})
endfunction()

#                                   nodes terms proposals ends leases liveness
ddl_model_test(leases_of_three      3     2     2         1    1      0)
ddl_model_test(leases_of_four       4     1     1         1    1      0)
ddl_model_test(votes_in_three_terms 3     2     3         0    0      0)
ddl_model_test(votes_on_five_rounds 3     1     4         0    0      0)
ddl_model_test(votes_of_four        4     1     2         1    0      0)
ddl_model_test(recovery_of_three    3     1     2         2    0      1)
ddl_model_test(recovery_of_four     4     1     1         2    0      1)

# Each has bounds within those of a line above, so the fault alone is what breaks the property.
ddl_model_fault(1 WORKERS_OUTLIVE_LEASE one_world      3 1 1 0 1 0)
ddl_model_fault(2 LEASE_WITHOUT_QUORUM  one_world      3 1 1 0 1 0)
ddl_model_fault(2 CONTINUES_WITHOUT_QUORUM one_world   3 1 1 0 1 0)
ddl_model_fault(3 VOTES_TWICE           one_succession 3 1 2 0 0 0)
ddl_model_fault(3 VOTES_FOR_STALE       one_succession 3 1 2 0 0 0)
ddl_model_fault(4 ASKS_OPENED_ONLY      one_succession 3 1 2 0 0 0)
ddl_model_fault(4 HALF_ELECTS           one_succession 4 1 2 0 0 0)
ddl_model_fault(5 OPENS_UNASKED         one_succession 3 1 2 0 0 0)
ddl_model_fault(5 ACCEPTS_EARLIER_TERM  one_succession 3 1 2 0 0 0)
ddl_model_fault(5 FORGETS_ACCEPTED      one_succession 3 1 3 0 0 0) # keeps only the last opened and the latest
ddl_model_fault(5 FORGETS_OWN_ROUND     one_succession 3 1 2 0 0 0) # the coordinator's own ballot does
ddl_model_fault(5 CLINGS_TO_PROPOSAL    recovery       3 1 1 1 0 1) # to one that was never opened
ddl_model_fault(6 DOES_NOT_WAIT         one_world      4 1 1 1 1 0)
ddl_model_fault(7 PROXY_FOR_LIVING      one_succession 3 1 2 1 1 0)
ddl_model_fault(7 STALE_SUCCESSOR       one_succession 3 1 2 1 1 0)

# Two nodes begin, and the others are spares.
ddl_model_test(leases_with_a_spare   3 1 3 1 1 0)
ddl_model_test(votes_with_two_spares 4 1 2 0 0 0)
ddl_model_test(recovery_with_a_spare 3 1 2 1 0 1)
ddl_model_fault(5 REVISES_UNASKED one_world 3 1 3 0 1 0)
set_tests_properties(model/leases_with_a_spare model/votes_with_two_spares model/recovery_with_a_spare
  model/rule_5_revises_unasked PROPERTIES ENVIRONMENT MODEL_SPARES=1)

ddl_model_test(incomplete_search_fails 3 1 1 0 1 0)
set_tests_properties(model/incomplete_search_fails PROPERTIES
  ENVIRONMENT MODEL_DEPTH=5 PASS_REGULAR_EXPRESSION "check: the search is incomplete")

# tests/run --full runs one search of each kind, and --release the further ones.
set_tests_properties(model/leases_of_four model/recovery_of_three model/rule_3_votes_twice model/incomplete_search_fails
  PROPERTIES LABELS model)
