#include "wire/symbols.hpp"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "base/text.hpp"

namespace ddl::wire {
namespace {

constexpr std::size_t kHeaderBytes = 64;
constexpr std::size_t kSegmentBytes = 56;
constexpr std::size_t kSectionBytes = 64;
constexpr std::size_t kSymbolBytes = 24;
constexpr std::size_t kMostSymbols = 16U << 20U;
constexpr std::size_t kSymbolsAtOnce = 1U << 15U;
constexpr std::size_t kLongestName = 1024;
constexpr std::uint32_t kLoad = 1;
constexpr std::uint32_t kAllSymbols = 2;
constexpr std::uint32_t kDynamicSymbols = 11;

template <class T>
T number(std::string_view bytes, std::size_t at) {
    T value = 0;
    for (std::size_t i = sizeof(T); i > 0 && at + i <= bytes.size(); --i) {
        value = static_cast<T>((std::uint64_t{value} << 8U) | static_cast<unsigned char>(bytes[at + i - 1]));
    }
    return value;
}

std::optional<std::uint64_t> hexadecimal(std::string_view text) {
    std::uint64_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, 16);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(value) : std::nullopt;
}

struct Place {
    std::uint64_t address = 0;  // as the file's symbols count
    std::size_t index = 0;      // of what was asked for
};

// What is known of a place so far: of nested symbols the last that begins counts.
struct Found {
    std::uint64_t value = 0;
    std::uint64_t name_at = 0;  // in the file; 0: nothing
};

std::string segments_of(const ReadAt& read, std::string_view header) {
    return read(number<std::uint64_t>(header, 32), number<std::uint16_t>(header, 56) * kSegmentBytes);
}

std::vector<Place> places_of(const ReadAt& read, std::string_view header, const std::vector<std::uint64_t>& offsets) {
    const std::string segments = segments_of(read, header);
    std::vector<Place> places;
    for (std::size_t i = 0; i < offsets.size(); ++i) {
        for (std::size_t at = 0; at + kSegmentBytes <= segments.size(); at += kSegmentBytes) {
            const auto begin = number<std::uint64_t>(segments, at + 8);
            const auto size = number<std::uint64_t>(segments, at + 32);
            if (number<std::uint32_t>(segments, at) == kLoad && offsets[i] >= begin && offsets[i] - begin < size) {
                places.push_back({offsets[i] - begin + number<std::uint64_t>(segments, at + 16), i});
                break;
            }
        }
    }
    std::sort(places.begin(), places.end(), [](const Place& a, const Place& b) { return a.address < b.address; });
    return places;
}

void match(std::string_view symbols, std::uint64_t names, const std::vector<Place>& places, std::vector<Found>& found) {
    constexpr unsigned kFunction = 2;
    constexpr unsigned kIndirectFunction = 10;
    for (std::size_t at = 0; at + kSymbolBytes <= symbols.size(); at += kSymbolBytes) {
        const unsigned type = static_cast<unsigned char>(symbols[at + 4]) & 0xFU;
        const auto value = number<std::uint64_t>(symbols, at + 8);
        const auto size = number<std::uint64_t>(symbols, at + 16);
        if ((type != kFunction && type != kIndirectFunction) || number<std::uint16_t>(symbols, at + 6) == 0) {
            continue;
        }
        auto place = std::lower_bound(places.begin(), places.end(), value,
                                      [](const Place& one, std::uint64_t address) { return one.address < address; });
        for (; place != places.end() && place->address - value < std::max<std::uint64_t>(size, 1); ++place) {
            Found& known = found[place->index];
            if (known.name_at == 0 || value > known.value) {
                known = {value, names + number<std::uint32_t>(symbols, at)};
            }
        }
    }
}

bool is_known_file(std::string_view header) {
    return header.size() >= kHeaderBytes && header.substr(0, 6) ==
                                                "\x7F"
                                                "ELF\x02\x01";
}

// What has to be added to the file's addresses in this process.
std::optional<std::uint64_t> shift_of(const ReadAt& read, std::string_view header, const Mapping& mapping) {
    const std::string segments = segments_of(read, header);
    for (std::size_t at = 0; at + kSegmentBytes <= segments.size(); at += kSegmentBytes) {
        const auto offset = number<std::uint64_t>(segments, at + 8);
        if (number<std::uint32_t>(segments, at) == kLoad && offset >= mapping.offset &&
            offset - mapping.offset < mapping.end - mapping.begin) {
            return mapping.begin + (offset - mapping.offset) - number<std::uint64_t>(segments, at + 16);
        }
    }
    return std::nullopt;
}

}  // namespace

std::vector<Mapping> parse_memory_map(std::string_view text) {
    std::vector<Mapping> mappings;
    for (const std::string_view line : split(text, '\n')) {
        const std::size_t slash = line.find('/');
        const std::vector<std::string_view> words = split(line.substr(0, slash), ' ');
        if (slash == std::string_view::npos || words.size() < 3 || words[1].find('x') == std::string_view::npos) {
            continue;
        }
        const std::size_t dash = words[0].find('-');
        const auto begin = hexadecimal(words[0].substr(0, dash));
        const auto end = dash == std::string_view::npos ? std::nullopt : hexadecimal(words[0].substr(dash + 1));
        const auto offset = hexadecimal(words[2]);
        if (begin && end && offset) {
            mappings.push_back({*begin, *end, *offset, std::string(line.substr(slash))});
        }
    }
    return mappings;
}

std::vector<std::string> functions_at(const ReadAt& read, const std::vector<std::uint64_t>& offsets) {
    std::vector<std::string> names(offsets.size());
    const std::string header = read(0, kHeaderBytes);
    if (!is_known_file(header)) {
        return names;
    }
    const std::vector<Place> places = places_of(read, header, offsets);
    const std::string sections =
        read(number<std::uint64_t>(header, 40), number<std::uint16_t>(header, 60) * kSectionBytes);
    std::vector<Found> found(offsets.size());
    for (std::size_t at = 0; at + kSectionBytes <= sections.size(); at += kSectionBytes) {
        const auto type = number<std::uint32_t>(sections, at + 4);
        const std::size_t names_section = std::size_t{number<std::uint32_t>(sections, at + 40)} * kSectionBytes;
        if ((type != kAllSymbols && type != kDynamicSymbols) || names_section + kSectionBytes > sections.size()) {
            continue;
        }
        const auto begin = number<std::uint64_t>(sections, at + 24);
        const auto count =
            std::min<std::uint64_t>(number<std::uint64_t>(sections, at + 32) / kSymbolBytes, kMostSymbols);
        for (std::uint64_t done = 0; done < count; done += kSymbolsAtOnce) {
            const std::uint64_t some = std::min<std::uint64_t>(count - done, kSymbolsAtOnce);
            const std::string symbols = read(begin + done * kSymbolBytes, some * kSymbolBytes);
            match(symbols, number<std::uint64_t>(sections, names_section + 24), places, found);
            if (symbols.size() < some * kSymbolBytes) {
                break;
            }
        }
    }
    for (std::size_t i = 0; i < found.size(); ++i) {
        if (found[i].name_at != 0) {
            const std::string name = read(found[i].name_at, kLongestName);
            names[i] = name.substr(0, name.find('\0'));
        }
    }
    return names;
}

std::optional<std::uint64_t> address_of_object(const ReadAt& read, const Mapping& mapping, std::string_view name) {
    constexpr std::size_t kMostBytes = 16U << 20U;
    const std::string header = read(0, kHeaderBytes);
    const auto shift = is_known_file(header) ? shift_of(read, header, mapping) : std::nullopt;
    const std::string sections =
        shift ? read(number<std::uint64_t>(header, 40), number<std::uint16_t>(header, 60) * kSectionBytes) : "";
    const auto contents = [&](std::size_t section) {
        return section + kSectionBytes > sections.size()
                   ? ""
                   : read(number<std::uint64_t>(sections, section + 24),
                          std::min<std::uint64_t>(number<std::uint64_t>(sections, section + 32), kMostBytes));
    };
    for (std::size_t section = 0; section + kSectionBytes <= sections.size(); section += kSectionBytes) {
        if (number<std::uint32_t>(sections, section + 4) != kDynamicSymbols) {
            continue;
        }
        const std::string symbols = contents(section);
        const std::string names = contents(std::size_t{number<std::uint32_t>(sections, section + 40)} * kSectionBytes);
        for (std::size_t at = 0; at + kSymbolBytes <= symbols.size(); at += kSymbolBytes) {
            const std::size_t begin = number<std::uint32_t>(symbols, at);
            if (begin < names.size() && number<std::uint16_t>(symbols, at + 6) != 0 &&
                names.compare(begin, name.size() + 1, std::string(name) + '\0') == 0) {
                return *shift + number<std::uint64_t>(symbols, at + 8);
            }
        }
    }
    return std::nullopt;
}

AddressRange zeroed_data_of(const ReadAt& read, const Mapping& mapping) {
    const std::string header = read(0, kHeaderBytes);
    const auto shift = is_known_file(header) ? shift_of(read, header, mapping) : std::nullopt;
    if (!shift) {
        return {};
    }
    const std::string segments = segments_of(read, header);
    AddressRange largest;
    for (std::size_t at = 0; at + kSegmentBytes <= segments.size(); at += kSegmentBytes) {
        const std::uint64_t address = *shift + number<std::uint64_t>(segments, at + 16);
        const AddressRange beyond_file{address + number<std::uint64_t>(segments, at + 32),
                                       address + number<std::uint64_t>(segments, at + 40)};
        if (number<std::uint32_t>(segments, at) == kLoad && beyond_file.begin < beyond_file.end &&
            beyond_file.end - beyond_file.begin > largest.end - largest.begin) {
            largest = beyond_file;
        }
    }
    return largest;
}

}  // namespace ddl::wire
