// The memory that states are written into.
#include <gmock/gmock.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <filesystem>

#include "state/format/checksum.hpp"
#include "state/memory/image.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kMebibyte = std::size_t{1} << 20U;

void write_state(StateBuffer& buffer, const std::string& bytes) {
    buffer.reset();
    buffer.append(bytes);
    buffer.seal({1, 1, 1}, checksum_of(buffer.data()));
}

ino_t inode_of(const StateBuffer& buffer) {
    struct stat facts {};
    EXPECT_EQ(::fstat(buffer.fd(), &facts), 0);
    return facts.st_ino;
}

StateBuffer::Space room_once(std::uint64_t bytes, const std::string& overflow) {
    return {[bytes]() mutable { return std::exchange(bytes, 0); }, overflow};
}

TEST(StateBuffer, IsReusedForStatesOfAnySize) {
    StateBuffer buffer;
    write_state(buffer, "first");
    const ino_t first = inode_of(buffer);
    for (char fill = 'a'; const std::size_t size : {3 * kMebibyte, kMebibyte, (3 * kMebibyte) + 1, std::size_t{0}}) {
        const std::string state(size, fill++);
        write_state(buffer, state);
        EXPECT_TRUE(buffer.data() == state) << size;
        EXPECT_EQ(inode_of(buffer), first);
    }
    EXPECT_TRUE(Image(buffer).is_intact());
}

TEST(StateBuffer, TakesLargePiecesAtAnyAlignment) {
    std::string source(kMebibyte / 8, '\0');
    for (std::size_t at = 0; at < source.size(); ++at) {
        source[at] = static_cast<char>(at % 251);
    }
    StateBuffer buffer;
    for (std::size_t offset = 0; offset <= 64; ++offset) {
        write_state(buffer, std::string(2 * source.size(), 'x'));
        buffer.reset();
        const std::string_view piece = std::string_view(source).substr(3 * offset);
        buffer.write_at(offset, piece);
        buffer.append("end");
        EXPECT_TRUE(buffer.data() == std::string(offset, '\0') + std::string(piece) + "end") << offset;
    }
}

TEST(StateBuffer, LeavesAFileAloneThatIsBeingRead) {
    StateBuffer buffer;
    write_state(buffer, "first");
    const Image image(buffer);
    write_state(buffer, "other");
    buffer.release();
    EXPECT_EQ(image.bytes().substr(kCheckpointHeaderBytes), "first");
}

TEST(StateBuffer, FillsAGapWithZerosAndNotWithTheLastState) {
    StateBuffer buffer;
    write_state(buffer, "secret");
    buffer.reset();
    buffer.write_at(4, "b");
    buffer.write_at(0, "a");
    EXPECT_EQ(buffer.data(), std::string("a\0\0\0b", 5));
}

TEST(StateBuffer, MovesToTheDiskInTheMiddleOfAState) {
    const std::string directory = "/var/tmp/ddl_buffer_test-" + std::to_string(random_word());  // /tmp may be memory
    std::string state(3 * kMebibyte, 'a');
    state.back() = 'z';
    StateBuffer buffer(room_once(2 * kMebibyte, directory));
    write_state(buffer, state);
    EXPECT_TRUE(buffer.is_on_disk());
    EXPECT_TRUE(Image(buffer).bytes().substr(kCheckpointHeaderBytes) == state);
    EXPECT_TRUE(std::filesystem::remove(directory)) << "the file has no name";
}

TEST(StateBuffer, GivesUpWithoutAnyRoom) {
    for (const char* overflow : {"", "/dev/shm", "/proc/nowhere"}) {
        StateBuffer buffer(room_once(2 * kMebibyte, overflow));
        EXPECT_THROW(buffer.append(std::string(3 * kMebibyte, 'a')), NoRoom) << overflow;
        EXPECT_EQ(buffer.size(), 0U);
    }
}

}  // namespace
}  // namespace ddl::state
