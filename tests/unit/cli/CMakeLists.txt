ddl_unit_test(cli_test SOURCES arguments_test.cpp config_option_test.cpp options_test.cpp ray_words_test.cpp tools_test.cpp LINKS ddl_cli)
target_compile_definitions(cli_test PRIVATE DDLAUNCH_CLI_REFERENCE="${PROJECT_SOURCE_DIR}/docs/reference/cli.md")
