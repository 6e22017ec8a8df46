ddl_layer(os LINKS ddl_base)
target_compile_definitions(ddl_os PRIVATE DDLAUNCH_MODULE_PATH="${ddl_module_path}")
