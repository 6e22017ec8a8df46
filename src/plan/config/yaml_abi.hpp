// What the launcher and the loadable module ddlaunch-yaml.so know of each other: a YAML text, told value by value.
//
// Included by src/modules/yaml.cpp and by plan/config/config_tree. Plain C types only, so that both sides may bring
// their own C++ library; nothing throws across. One call, one thread; texts are valid during the callback.
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" {

constexpr std::uint32_t kDdlYamlVersion = 1;
constexpr char kDdlYamlEntry[] = "ddlaunch_yaml_module";

// Lines count from 1. In a map, each value comes behind its key, which is a scalar. 0 from a callback: enough.
struct DdlYamlSink {
    void* context;
    int (*scalar)(void* context, int line, int in_quotes, const char* text, std::size_t size);
    int (*open)(void* context, int line, int is_map);
    int (*close)(void* context);
    void (*failed)(void* context, int line, const char* why);  // line 0: not known
};

struct DdlYamlModule {
    std::uint32_t version;  // kDdlYamlVersion; first in every version
    void (*read)(const char* text, std::size_t size, const DdlYamlSink* sink);
};
}
