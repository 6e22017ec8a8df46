// Unwinds stacks and names their frames with elfutils' libdw. stacks/unwind_abi.hpp has the interface.
#include <dwarf.h>
#include <elfutils/libdwfl.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "stacks/unwind_abi.hpp"

namespace ddl::stacks {
namespace {

struct Session {
    UnwindTarget target;
    std::unique_ptr<Dwfl, decltype(&dwfl_end)> dwfl{nullptr, &dwfl_end};
    Registers registers{};  // of the thread that is being unwound
};

struct SourcePlace {
    std::string symbol;
    std::string file;
    int line = 0;
};

std::string text_or_empty(const char* text) {
    return text == nullptr ? "" : text;
}

// ---- files ------------------------------------------------------------------------------------------------------

// libdw calls this to open a module's ELF file. If there is no file, as for the vDSO or a deleted library, libdw reads
// the module from the process's memory.
int find_elf(Dwfl_Module* module, void** user, const char* name, Dwarf_Addr base, char** path, Elf** elf) {
    const UnwindTarget& target = static_cast<Session*>(*user)->target;
    if (const int fd = name[0] == '/' ? target.open_file(target.context, name) : -1; fd >= 0) {
        *path = ::strdup(name);
        return fd;
    }
    return target.pid > 0 ? dwfl_linux_proc_find_elf(module, user, name, base, path, elf) : -1;
}

// The source lines of the C and C++ runtimes tell a user nothing, and take a tenth of a second to read.
bool wants_lines(const Session& session, std::string_view module) {
    constexpr std::array kRuntimes{"/libc.so", "/libc-2.", "/libpthread", "/ld-linux", "/libstdc++", "/libgcc_s"};
    return session.target.with_lines &&
           std::ranges::none_of(kRuntimes, [module](const char* runtime) { return module.contains(runtime); });
}

// libdw calls this to find a module's separate debug information.
int find_debuginfo(Dwfl_Module* module, void** user, const char* name, Dwarf_Addr base, const char* path,
                   const char* link, GElf_Word checksum, char** found) {
    return wants_lines(*static_cast<Session*>(*user), name)
               ? dwfl_standard_find_debuginfo(module, user, name, base, path, link, checksum, found)
               : -1;
}

// ---- unwinding --------------------------------------------------------------------------------------------------

pid_t next_thread(Dwfl* /*dwfl*/, void* session, void** thread) {
    return std::exchange(*thread, session) == nullptr ? 1 : 0;
}

// On aarch64, pointer authentication puts a signature into the upper bits of a return address. Only recent releases of
// libdw accept a mask for those bits, so the signature is stripped from every word that libdw reads. That does not
// change addresses without a signature.
Dwarf_Word without_signature(Dwarf_Word address) {
#if defined(__aarch64__)
    // Hint 7 is XPACLRI. A processor without pointer authentication ignores it.
    asm("mov x30, %0; hint 7; mov %0, x30" : "+r"(address) : : "x30");
#endif
    return address;
}

bool read_word(Dwfl* /*dwfl*/, Dwarf_Addr address, Dwarf_Word* word, void* session) {
    const UnwindTarget& target = static_cast<Session*>(session)->target;
    if (!target.read_word(target.context, address, word)) {
        return false;
    }
    *word = without_signature(*word);
    return true;
}

bool set_registers(Dwfl_Thread* thread, void* session) {
    const Registers& registers = static_cast<Session*>(session)->registers;
    const unsigned first = registers.is_complete ? 0 : Registers::kStackPointer;
    dwfl_thread_state_register_pc(thread, registers.pc);
    return dwfl_thread_state_registers(thread, static_cast<int>(first), registers.is_complete ? Registers::kCount : 1,
                                       &registers.values.at(first));
}

void* open_session(const UnwindTarget* target) {
    static constexpr Dwfl_Callbacks kFiles{find_elf, find_debuginfo, nullptr, nullptr};
    static constexpr Dwfl_Thread_Callbacks kThreads{next_thread, nullptr, read_word, set_registers, nullptr, nullptr};
    ::unsetenv("DEBUGINFOD_URLS");
    auto session = std::make_unique<Session>(Session{*target, {dwfl_begin(&kFiles), &dwfl_end}});
    Dwfl* const dwfl = session->dwfl.get();
    if (dwfl != nullptr && target->pid > 0) {
        dwfl_linux_proc_report(dwfl, target->pid);
    } else if (FILE* const maps = ::fmemopen(const_cast<char*>(target->maps), std::strlen(target->maps), "r")) {
        dwfl_linux_proc_maps_report(dwfl, maps);
        std::fclose(maps);
    }
    if (dwfl == nullptr || dwfl_report_end(dwfl, nullptr, nullptr) != 0) {
        return nullptr;
    }
    const auto remember = [](Dwfl_Module*, void** user, const char*, Dwarf_Addr, void* its_session) -> int {
        *user = its_session;
        return DWARF_CB_OK;
    };
    dwfl_getmodules(dwfl, remember, session.get(), 0);
    return dwfl_attach_state(dwfl, nullptr, target->pid, &kThreads, session.get()) ? session.release() : nullptr;
}

void close_session(void* session) {
    const std::unique_ptr<Session> owned(static_cast<Session*>(session));
}

// Returns the module that contains `address`, or null. For an address in a gap, libdw may return the preceding module.
Dwfl_Module* module_at(const Session& session, Dwarf_Addr address) {
    Dwfl_Module* const module = dwfl_addrmodule(session.dwfl.get(), address);
    Dwarf_Addr end = 0;
    dwfl_module_info(module, nullptr, nullptr, &end, nullptr, nullptr, nullptr, nullptr);
    return address < end ? module : nullptr;
}

// Handles a crash in a call through a bad function pointer. The program counter then lies outside all modules, where no
// unwind table applies. This resets the registers to those of the caller, and returns true if it did so.
bool undo_bad_call(Session& session) {
    Registers& registers = session.registers;
#if defined(__x86_64__)
    Dwarf_Word caller = 0;
    read_word(nullptr, registers.values[Registers::kStackPointer], &caller, &session);
    constexpr std::size_t kPushed = sizeof caller;
#else
    const Dwarf_Word caller = registers.values[Registers::kStackPointer - 1];  // the link register
    constexpr std::size_t kPushed = 0;
#endif
    if (module_at(session, registers.pc) != nullptr || module_at(session, caller) == nullptr) {
        return false;
    }
    registers.pc = caller - 1;
    registers.values[Registers::kStackPointer] += kPushed;
    return true;
}

std::size_t unwind(void* opened, const Registers* registers, std::uint64_t* addresses, std::size_t capacity) {
    Session& session = *static_cast<Session*>(opened);
    session.registers = *registers;
    for (std::uint64_t& value : session.registers.values) {
        value = without_signature(value);
    }
    std::span room(addresses, capacity);
    if (undo_bad_call(session)) {
        room.front() = registers->pc;
        room = room.subspan(1);
    }
    const auto add = [](Dwfl_Frame* frame, void* context) -> int {
        auto& left = *static_cast<std::span<std::uint64_t>*>(context);
        Dwarf_Addr pc = 0;
        bool was_interrupted = false;
        if (left.empty() || !dwfl_frame_pc(frame, &pc, &was_interrupted)) {
            return DWARF_CB_ABORT;
        }
        left.front() = was_interrupted ? pc : pc - 1;
        left = left.subspan(1);
        return DWARF_CB_OK;
    };
    dwfl_getthread_frames(session.dwfl.get(), 1, add, &room);
    return capacity - room.size();
}

// ---- names ------------------------------------------------------------------------------------------------------

// Finds the compilation unit that contains `address`. It falls back to searching all units, because clang writes no
// .debug_aranges, and libdw before 0.191 finds no unit without that section.
bool find_unit(Dwarf* dwarf, Dwarf_Addr address, Dwarf_Die& unit) {
    bool found = dwarf_addrdie(dwarf, address, &unit) != nullptr;
    for (Dwarf_CU* next = nullptr;
         !found && dwarf_get_units(dwarf, next, &next, nullptr, nullptr, &unit, nullptr) == 0;) {
        found = dwarf_haspc(&unit, address) > 0;
    }
    return found;
}

// Appends the inlined calls that contain `address` to `calls`, outermost first. dwarf_getscopes() is not used, because
// it misses functions in namespaces, and lambdas, whose entries are nested in functions that do not cover their
// address.
bool find_inlined(Dwarf_Die& parent, Dwarf_Addr address, int depth, std::vector<Dwarf_Die>& calls) {
    Dwarf_Die die;
    for (int end = dwarf_child(&parent, &die); end == 0 && depth > 0; end = dwarf_siblingof(&die, &die)) {
        if (dwarf_haspc(&die, address) > 0) {
            constexpr int kMaxInlineDepth = 100;
            if (dwarf_tag(&die) == DW_TAG_inlined_subroutine) {
                calls.push_back(die);
            }
            find_inlined(die, address, calls.size() < kMaxInlineDepth ? 1 : 0, calls);
            return true;
        }
        if (depth > 1 && find_inlined(die, address, depth - 1, calls)) {
            return true;
        }
    }
    return false;
}

Dwarf_Word number_of(Dwarf_Die& die, unsigned name) {
    Dwarf_Attribute attribute;
    Dwarf_Word number = 0;
    dwarf_formudata(dwarf_attr(&die, name, &attribute), &number);
    return number;
}

std::string name_of(Dwarf_Die& function) {
    Dwarf_Attribute attribute;
    const char* const mangled = dwarf_formstring(dwarf_attr_integrate(&function, DW_AT_linkage_name, &attribute));
    return text_or_empty(mangled != nullptr ? mangled : dwarf_diename(&function));
}

// Returns the source locations at `address`, one per inlined function, innermost first. The last entry is the enclosing
// function, whose symbol the caller must fill in.
std::vector<SourcePlace> source_places(Dwfl_Module* module, Dwarf_Addr address) {
    std::vector<SourcePlace> places(1);
    Dwarf_Addr bias = 0;
    Dwarf* const dwarf = dwfl_module_getdwarf(module, &bias);
    Dwarf_Die unit;
    Dwarf_Files* files = nullptr;
    if (dwarf == nullptr || !find_unit(dwarf, address - bias, unit) || dwarf_getsrcfiles(&unit, &files, nullptr) != 0) {
        return places;
    }
    if (Dwarf_Line* const line = dwarf_getsrc_die(&unit, address - bias)) {
        places.back().file = text_or_empty(dwarf_linesrc(line, nullptr, nullptr));
        dwarf_lineno(line, &places.back().line);
    }
    constexpr int kMaxNesting = 12;
    std::vector<Dwarf_Die> calls;
    if (!find_inlined(unit, address - bias, 1, calls)) {
        find_inlined(unit, address - bias, kMaxNesting, calls);
    }
    for (; !calls.empty(); calls.pop_back()) {
        Dwarf_Die& call = calls.back();
        places.back().symbol = name_of(call);
        places.push_back({"", text_or_empty(dwarf_filesrc(files, number_of(call, DW_AT_call_file), nullptr, nullptr)),
                          static_cast<int>(number_of(call, DW_AT_call_line))});
    }
    return places;
}

std::vector<SourcePlace> places_at(Dwfl_Module* module, Dwarf_Addr address, bool with_lines) {
    std::vector<SourcePlace> places = with_lines ? source_places(module, address) : std::vector<SourcePlace>(1);
    GElf_Off offset = 0;
    GElf_Sym symbol{};
    const char* const name = dwfl_module_addrinfo(module, address, &offset, &symbol, nullptr, nullptr, nullptr);
    // libdw returns the nearest symbol, so check that this symbol really contains the address.
    places.back().symbol = name != nullptr && offset < symbol.st_size ? name : "";
    return places;
}

std::string build_id_of(Dwfl_Module* module) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    const unsigned char* bytes = nullptr;
    GElf_Addr address = 0;
    std::string text;
    for (int i = 0, size = dwfl_module_build_id(module, &bytes, &address); i < size; ++i) {
        text += {kDigits[bytes[i] / kDigits.size()], kDigits[bytes[i] % kDigits.size()]};
    }
    return text;
}

void describe(void* session, std::uint64_t address, void (*add)(void*, const CodePlace*), void* context) {
    // Cache the results by build id. A node's ranks run the same files, whose debug information may take seconds to
    // read.
    static std::map<std::pair<std::string, Dwarf_Addr>, std::vector<SourcePlace>> by_build_id;
    CodePlace place{"", "", "", address, "", 0, false};
    Dwfl_Module* const module = module_at(*static_cast<Session*>(session), address);
    if (module == nullptr) {
        add(context, &place);
        return;
    }
    Dwarf_Addr bias = 0;
    place.module = dwfl_module_info(module, nullptr, &bias, nullptr, nullptr, nullptr, nullptr, nullptr);
    dwfl_module_getelf(module, &bias);
    place.offset = address - bias;
    const bool with_lines = wants_lines(*static_cast<Session*>(session), place.module);
    const std::string build_id = build_id_of(module);
    place.build_id = build_id.c_str();
    std::vector<SourcePlace>& places = by_build_id[{build_id + (with_lines ? "" : "-"), place.offset}];
    if (places.empty() || build_id.empty()) {
        places = places_at(module, address, with_lines);
    }
    for (const SourcePlace& source : places) {
        place.symbol = source.symbol.c_str();
        place.file = source.file.c_str();
        place.line = source.line;
        place.is_inlined = &source != &places.back();
        add(context, &place);
    }
}

}  // namespace
}  // namespace ddl::stacks

extern "C" __attribute__((visibility("default"))) const void* ddlaunch_unwind() {
    namespace stacks = ddl::stacks;
    static constexpr stacks::UnwindTable kTable{stacks::kUnwindVersion, stacks::open_session, stacks::close_session,
                                                stacks::unwind, stacks::describe};
    return &kTable;
}
