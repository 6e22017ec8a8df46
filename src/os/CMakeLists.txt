ddl_layer(os LINKS ddl_base)
