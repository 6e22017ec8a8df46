#include "stacks/elf.hpp"

#include <elf.h>

#include <algorithm>
#include <charconv>
#include <cstring>

#include "base/text.hpp"

namespace ddl::stacks {
namespace {

// Reads `count` entries at `offset`. If the file ends earlier, returns only the entries that are complete.
template <class Entry>
std::vector<Entry> read_table(const ReadAt& read, std::uint64_t offset, std::size_t count) {
    const std::string bytes = read(offset, count * sizeof(Entry));
    std::vector<Entry> entries(bytes.size() / sizeof(Entry));
    if (!entries.empty()) {
        std::memcpy(entries.data(), bytes.data(), entries.size() * sizeof(Entry));
    }
    return entries;
}

std::string read_string(const ReadAt& read, std::uint64_t offset, std::size_t limit) {
    const std::string bytes = read(offset, limit);
    return bytes.substr(0, bytes.find('\0'));
}

// Reads a 64-bit little-endian ELF file. Any other file appears to have no segments and no symbols.
struct ElfFile {
    explicit ElfFile(const ReadAt& reader) : read(reader) {
        const auto headers = read_table<Elf64_Ehdr>(read, 0, 1);
        is_known = !headers.empty() && std::memcmp(headers[0].e_ident, ELFMAG, SELFMAG) == 0 &&
                   headers[0].e_ident[EI_CLASS] == ELFCLASS64 && headers[0].e_ident[EI_DATA] == ELFDATA2LSB;
        header = is_known ? headers[0] : Elf64_Ehdr{};
    }

    [[nodiscard]] std::vector<Elf64_Phdr> segments(Elf64_Word type) const {
        auto all = read_table<Elf64_Phdr>(read, header.e_phoff, header.e_phnum);
        std::erase_if(all, [type](const Elf64_Phdr& segment) { return segment.p_type != type; });
        return all;
    }

    // Returns the offset that the process adds to the file's virtual addresses, given one mapping of the file.
    [[nodiscard]] std::optional<std::uint64_t> load_bias(const Mapping& mapping) const {
        for (const Elf64_Phdr& segment : segments(PT_LOAD)) {
            if (segment.p_offset - mapping.offset < mapping.end - mapping.begin) {
                return mapping.begin + (segment.p_offset - mapping.offset) - segment.p_vaddr;
            }
        }
        return std::nullopt;
    }

    // Calls visit(symbol, string table section) for each symbol that the file exports.
    void for_each_symbol(const auto& visit) const {
        constexpr std::uint64_t kMaxSymbols = 16U << 20U;
        constexpr std::uint64_t kAtOnce = 1U << 15U;
        const auto sections = read_table<Elf64_Shdr>(read, header.e_shoff, header.e_shnum);
        const auto table = std::ranges::find(sections, Elf64_Word{SHT_DYNSYM}, &Elf64_Shdr::sh_type);
        if (table == sections.end() || table->sh_link >= sections.size()) {
            return;
        }
        const std::uint64_t count = std::min(table->sh_size / sizeof(Elf64_Sym), kMaxSymbols);
        for (std::uint64_t done = 0, got = kAtOnce; got == kAtOnce; done += got) {
            const auto symbols = read_table<Elf64_Sym>(read, table->sh_offset + (done * sizeof(Elf64_Sym)),
                                                       std::min(count - done, kAtOnce));
            got = symbols.size();
            for (const Elf64_Sym& symbol : symbols) {
                if (symbol.st_shndx != SHN_UNDEF) {
                    visit(symbol, sections[table->sh_link]);
                }
            }
        }
    }

    const ReadAt& read;
    bool is_known = false;
    Elf64_Ehdr header{};
};

std::optional<std::uint64_t> hexadecimal(std::string_view text) {
    std::uint64_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 16);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(value) : std::nullopt;
}

}  // namespace

std::vector<Mapping> parse_memory_map(std::string_view text, char flag) {
    std::vector<Mapping> mappings;
    for (const std::string_view line : split(text, '\n')) {
        const std::size_t slash = line.find('/');
        const std::vector<std::string_view> words = split(line.substr(0, slash), ' ');
        if (slash == std::string_view::npos || words.size() < 5 || words[1].find(flag) == std::string_view::npos) {
            continue;
        }
        const std::size_t dash = words[0].find('-');
        const auto begin = hexadecimal(words[0].substr(0, dash));
        const auto end = dash == std::string_view::npos ? std::nullopt : hexadecimal(words[0].substr(dash + 1));
        const auto offset = hexadecimal(words[2]);
        if (begin && end && offset) {
            mappings.push_back(
                {*begin, *end, *offset, std::string(line.substr(slash)), std::string(words[3]), std::string(words[4])});
        }
    }
    return mappings;
}

std::optional<std::uint64_t> address_of_object(const ReadAt& read, const Mapping& mapping, std::string_view name) {
    const ElfFile file(read);
    const std::optional<std::uint64_t> bias = file.load_bias(mapping);
    std::optional<std::uint64_t> address;
    std::string names;
    file.for_each_symbol([&](const Elf64_Sym& symbol, const Elf64_Shdr& section) {
        constexpr std::uint64_t kMaxNamesBytes = 16U << 20U;
        if (names.empty()) {
            names = read(section.sh_offset, std::min(section.sh_size, kMaxNamesBytes)) + '\0';
        }
        if (bias && symbol.st_name < names.size() && &names[symbol.st_name] == name) {
            address = *bias + symbol.st_value;
        }
    });
    return address;
}

AddressRange zeroed_data_of(const ReadAt& read, const Mapping& mapping) {
    const ElfFile file(read);
    const std::optional<std::uint64_t> bias = file.load_bias(mapping);
    AddressRange largest;
    for (const Elf64_Phdr& segment : file.segments(PT_LOAD)) {
        const std::uint64_t address = bias.value_or(0) + segment.p_vaddr;
        const AddressRange zeroed{address + segment.p_filesz, address + segment.p_memsz};
        if (bias && zeroed.begin < zeroed.end && zeroed.end - zeroed.begin > largest.end - largest.begin) {
            largest = zeroed;
        }
    }
    return largest;
}

bool has_note(const ReadAt& read, std::string_view owner) {
    constexpr std::uint64_t kMaxNoteBytes = 1U << 20U;
    const Elf64_Nhdr header{static_cast<Elf64_Word>(owner.size() + 1), 0, 1};
    std::string note(sizeof header, '\0');
    std::memcpy(note.data(), &header, sizeof header);
    note.append(owner).push_back('\0');
    return std::ranges::any_of(ElfFile(read).segments(PT_NOTE), [&read, &note](const Elf64_Phdr& segment) {
        return read(segment.p_offset, std::min(segment.p_filesz, std::uint64_t{kMaxNoteBytes})).contains(note);
    });
}

std::optional<ElfNeeds> elf_needs(const ReadAt& read) {
    constexpr std::size_t kMaxEntries = 512;
    constexpr std::size_t kMaxNameBytes = 256;
    constexpr std::size_t kMaxSearchPathBytes = 16384;
    const ElfFile file(read);
    const std::vector<Elf64_Phdr> dynamic = file.segments(PT_DYNAMIC);
    if (dynamic.empty()) {
        return file.is_known ? std::optional(ElfNeeds()) : std::nullopt;
    }
    auto entries = read_table<Elf64_Dyn>(read, dynamic[0].p_offset,
                                         std::min(dynamic[0].p_filesz / sizeof(Elf64_Dyn), kMaxEntries));
    entries.erase(std::ranges::find(entries, DT_NULL, &Elf64_Dyn::d_tag), entries.end());
    const auto table = std::ranges::find(entries, DT_STRTAB, &Elf64_Dyn::d_tag);
    std::optional<std::uint64_t> strings;
    for (const Elf64_Phdr& segment : file.segments(PT_LOAD)) {
        if (table != entries.end() && table->d_un.d_ptr - segment.p_vaddr < segment.p_filesz) {
            strings = table->d_un.d_ptr - segment.p_vaddr + segment.p_offset;
        }
    }
    ElfNeeds needs;
    for (const auto& [tag, value] : entries) {
        if (strings && tag == DT_NEEDED) {
            needs.libraries.push_back(read_string(read, *strings + value.d_val, kMaxNameBytes));
        } else if (strings && (tag == DT_RPATH || tag == DT_RUNPATH)) {
            (tag == DT_RPATH ? needs.rpath : needs.runpath) =
                read_string(read, *strings + value.d_val, kMaxSearchPathBytes);
        }
    }
    return needs;
}

}  // namespace ddl::stacks
