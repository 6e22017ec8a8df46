#include "stacks/unwinder.hpp"

#include <fcntl.h>

#include <filesystem>

#include "os/clock.hpp"
#include "os/module.hpp"
#include "stacks/process_files.hpp"
#include "wire/words.hpp"

namespace ddl::stacks {

Result<const UnwindTable*> load_unwind_module() {
    return os::load_module<UnwindTable>({kUnwindModule, "ddlaunch_unwind", kUnwindVersion,
                                         "reading stacks of native code", "libdw", "libdw1", "libdw-dev"});
}

Unwinder::Unwinder(const UnwindTable& module, pid_t pid, ReadAt memory, std::string maps, bool with_lines)
    : module_(module), pid_(pid), memory_(std::move(memory)), maps_(std::move(maps)), with_lines_(with_lines) {
    open_session();
}

Unwinder::~Unwinder() {
    module_.close(session_);
}

void Unwinder::open_session() {
    const UnwindTarget target{
        pid_,
        maps_.c_str(),
        with_lines_,
        this,
        [](void* self, const char* path) { return static_cast<Unwinder*>(self)->open_file(path); },
        [](void* self, std::uint64_t address, std::uint64_t* word) {
            return static_cast<Unwinder*>(self)->read_word(address, *word);
        }};
    module_.close(session_);
    session_ = module_.open(&target);
    frames_.clear();
    has_met_unknown_code_ = false;
    opened_at_ = os::now();
}

// Opens a file that the process has mapped. The program itself is opened as /proc/PID/exe, which still works if it was
// rebuilt while running. Device files are not opened, because opening a GPU's device has side effects.
int Unwinder::open_file(const std::string& path) const {
    const std::string program = "/proc/" + std::to_string(pid_) + "/exe";
    std::error_code error;
    if (std::filesystem::read_symlink(program, error) == path) {
        return ::open(program.c_str(), O_RDONLY | O_CLOEXEC);
    }
    return path.starts_with("/dev/") && !path.starts_with("/dev/shm/") ? -1 : open_mapped_file(pid_, path).release();
}

bool Unwinder::read_word(std::uint64_t address, std::uint64_t& word) {
    constexpr std::uint64_t kPageBytes = 4096;
    const std::uint64_t offset = address % kPageBytes;
    const auto [page, is_new] = pages_.try_emplace(address - offset);
    if (is_new) {
        page->second = memory_(address - offset, kPageBytes);
    }
    const bool is_there = offset + sizeof word <= page->second.size();
    word = is_there ? wire::word_at(std::string_view(page->second).substr(offset), 0) : 0;
    return is_there;
}

// After an address in unknown code, the session is reopened, at most once a second. The process may have loaded a new
// library, or executed another program.
std::vector<std::uint64_t> Unwinder::unwind(const Registers& registers) {
    constexpr std::size_t kMaxDepth = 4000;
    if ((has_met_unknown_code_ || session_ == nullptr) && os::now() - opened_at_ > std::chrono::seconds(1)) {
        open_session();
    }
    pages_.clear();
    std::vector<std::uint64_t> addresses(kMaxDepth);
    addresses.resize(session_ == nullptr ? 0 : module_.unwind(session_, &registers, addresses.data(), kMaxDepth));
    return addresses;
}

const NativeFrame& Unwinder::frame_at(std::uint64_t address) {
    const auto [known, is_new] = frames_.try_emplace(address);
    if (is_new) {
        module_.describe(
            session_, address,
            [](void* frame, const CodePlace* place) { static_cast<NativeFrame*>(frame)->add(*place); }, &known->second);
    }
    has_met_unknown_code_ = has_met_unknown_code_ || known->second.calls.back().module.empty();
    return known->second;
}

wire::Stack Unwinder::stack_of(std::span<const std::uint64_t> addresses) {
    std::vector<const NativeFrame*> frames;
    for (const std::uint64_t address : session_ == nullptr ? addresses.first(0) : addresses) {
        frames.push_back(&frame_at(address));
    }
    return native_stack(frames);
}

}  // namespace ddl::stacks
