#include "wire/job_status.hpp"

#include <algorithm>
#include <string_view>
#include <type_traits>

#include "base/cpu_list.hpp"
#include "base/unicode.hpp"
#include "wire/job_status_members.hpp"

namespace ddl::wire {
namespace {

struct StatusJson {
    std::string out;

    template <class T>
    void operator()(const char* name, T& value) {
        out.append(out.back() == '{' ? "\"" : ",\"").append(name).append("\":");
        put(value);
    }
    template <class T>
    void put(T& value) {
        if constexpr (std::is_integral_v<T>) {
            out += std::to_string(value);
        } else {
            out += '{';
            members(*this, value);
            out += '}';
        }
    }
    template <class T>
    void put(std::optional<T>& value) {
        if (value) {
            put(*value);
        } else {
            out += "null";
        }
    }
    template <class T>
    void put(std::vector<T>& values) {
        out += '[';
        for (T& value : values) {
            out += out.back() == '[' ? "" : ",";
            put(value);
        }
        out += ']';
    }
    void put(JobAccount& account) {
        const auto write = [this, &account]<class T>(const char* name, T& value) {
            std::optional<T> shown = value;
            if (account.unknown && static_cast<void*>(&value) == &account.training) {
                shown.reset();
            }
            (*this)(name, shown);
        };
        out += '{';
        members(write, account);
        out += '}';
    }
    void put(Stack& stack) {
        std::string text = stack_text(stack);
        put(text);
    }
    void put(bool& value) {
        out += value ? "true" : "false";
    }
    void put(double& value) {
        out += std::to_string(value);
    }
    void put(Duration& value) {
        const auto ms = std::max<std::int64_t>(value / std::chrono::milliseconds(1), 0);
        out += std::to_string(ms / 1000) + "." + std::to_string(1000 + ms % 1000).substr(1);
    }
    void put(std::string& value) {
        out.append(1, '"').append(escape_for_json(value)).append(1, '"');
    }
};

struct EventJson {
    StatusJson json{"{"};

    template <class T>
    void operator()(const char* name, T& value) {
        if (value != T{}) {
            json(name, value);
        }
    }
};

template <class T>
std::string json_of_members(T value) {
    StatusJson writer;
    writer.put(value);
    return writer.out;
}

}  // namespace

std::string standstill_text(const Standstill& standstill) {
    const auto text = [](Duration time) {
        return std::to_string(std::max<std::int64_t>(time / std::chrono::seconds(1), 1)) + " s";
    };
    std::string pause = "no step for " + text(standstill.lasted) + " (the longest earlier pause was " +
                        text(standstill.longest_pause) + ")";
    if (standstill.ranks.empty()) {
        return pause;
    }
    const bool is_one = standstill.ranks.size() == 1;
    pause += (is_one ? ": rank " : ": ranks ") + cpu_list_text(standstill.ranks);
    if (standstill.have_exited) {
        return pause + (is_one ? " has exited" : " have exited");
    }
    return pause + (is_one ? " is " : " are ") + (standstill.are_working ? "working" : "stuck");
}

std::string status_json(const JobStatus& status) {
    return json_of_members(status);
}

std::string account_json(const JobAccount& account) {
    return json_of_members(account);
}

std::string findings_json(const std::vector<Finding>& findings) {
    return json_of_members(findings);
}

std::string event_json(const JobEvent& event) {
    JobEvent copy = event;
    EventJson writer;
    file_members(writer, copy);
    return writer.json.out + '}';
}

}  // namespace ddl::wire
