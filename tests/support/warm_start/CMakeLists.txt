# The library must have the same address in each process, and only GNU ld takes -Ttext-segment.
add_library(warm_start MODULE restore.c)
target_link_options(warm_start PRIVATE LINKER:-Ttext-segment=0x100000000000 LINKER:-z,now)
target_link_libraries(warm_start PRIVATE ddl_test_options)
set_target_properties(warm_start PROPERTIES PREFIX "" LINKER_TYPE BFD)
