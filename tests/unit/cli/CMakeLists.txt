ddl_unit_test(cli_test SOURCES arguments_test.cpp config_option_test.cpp flag_help_test.cpp ft_launcher_test.cpp
              mistaken_lines_test.cpp options_test.cpp ray_words_test.cpp shown_defaults_test.cpp tools_test.cpp
              LINKS ddl_cli)
