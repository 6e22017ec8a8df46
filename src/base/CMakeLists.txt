ddl_layer(base)
