// Box arithmetic against a model that lists every element, on seeded random boxes.
#include "state/format/box.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>

namespace ddl::state {
namespace {

constexpr unsigned kBoxSeeds = 1000;

// Returns the coordinates of the elements as they lie in memory.
std::vector<Extents> elements_of(const Box& box, const Extents& order) {
    std::vector<Extents> elements(box.elements(), box.offsets);
    for (std::uint64_t index = 0; index < elements.size(); ++index) {
        std::uint64_t rest = index;
        for (auto axis = order.rbegin(); axis != order.rend(); ++axis) {
            elements[index][*axis] += rest % box.shape[*axis];
            rest /= box.shape[*axis];
        }
    }
    return elements;
}

std::multiset<Extents> elements_in(const std::vector<Box>& boxes) {
    std::multiset<Extents> all;
    for (const Box& box : boxes) {
        const std::vector<Extents> elements = elements_of(box, row_major(box.shape.size()));
        all.insert(elements.begin(), elements.end());
    }
    return all;
}

class RandomBoxes {
public:
    explicit RandomBoxes(unsigned seed) : random_(seed), dimensions_(seed % 4) {
    }

    Box box() {
        Box box;
        for (std::size_t axis = 0; axis < dimensions_; ++axis) {
            box.offsets.push_back(random_() % 3);
            box.shape.push_back(random_() % 6);
        }
        return box;
    }

    Extents order() {
        Extents order = row_major(dimensions_);
        std::ranges::shuffle(order, random_);
        return order;
    }

private:
    std::mt19937 random_;
    std::size_t dimensions_;
};

TEST(Box, OverlappingOffersSupplyEachElementOnce) {
    for (unsigned seed = 0; seed < kBoxSeeds; ++seed) {
        RandomBoxes random(seed);
        std::vector<Box> missing{random.box()};
        std::multiset<Extents> expected_missing = elements_in(missing);
        for (int turn = 0; turn < 5; ++turn) {
            const Box offered = random.box();
            std::multiset<Extents> expected_taken;
            for (const Extents& element : elements_in({offered})) {
                expected_taken.insert(expected_missing.extract(element));
            }
            ASSERT_EQ(elements_in(take_overlap(missing, offered)), expected_taken) << seed;
            ASSERT_EQ(elements_in(missing), expected_missing) << seed;
        }
    }
}

TEST(Box, RunsBringEachElementToItsPlace) {
    for (unsigned seed = 0; seed < 3 * kBoxSeeds; ++seed) {
        RandomBoxes random(seed);
        const Box source = random.box();
        const Box target = random.box();
        const Extents source_order = random.order();
        const Extents target_order = seed % 3 == 0 ? random.order() : source_order;
        const std::vector<Extents> stored = elements_of(source, source_order);
        const std::vector<Extents> wanted = elements_of(target, target_order);
        std::vector<Box> missing{target};
        for (const Box& region : take_overlap(missing, source)) {
            std::vector<Extents> copied;
            const auto copy = [&](std::uint64_t from, std::uint64_t to, std::uint64_t count) {
                for (std::uint64_t index = 0; index < count; ++index) {
                    ASSERT_EQ(stored.at(from + index), wanted.at(to + index)) << seed;
                    copied.push_back(stored[from + index]);
                }
            };
            for_each_run(region, {source, source_order}, {target, target_order}, copy);
            ASSERT_EQ(copied, elements_of(region, source_order)) << seed;
        }
    }
}

TEST(Box, WholeRowsAreOneRun) {
    const Box rows{{2, 0, 0}, {3, 1, 5}};
    EXPECT_EQ(run_length(rows, {whole_box({9, 1, 5}), {0, 1, 2}}, {rows, {0, 2, 1}}), 15U);
}

TEST(Box, SlabsAreSmallAndFollowEachOtherInMemory) {
    for (unsigned seed = 0; seed < kBoxSeeds; ++seed) {
        RandomBoxes random(seed);
        const Box box = random.box();
        const Extents order = random.order();
        const std::uint64_t limit = 1 + seed % 23;
        std::vector<Extents> joined;
        for (const Box& slab : split_into_slabs(box, order, limit)) {
            ASSERT_LE(slab.elements(), limit) << seed;
            std::ranges::copy(elements_of(slab, order), std::back_inserter(joined));
        }
        ASSERT_EQ(joined, elements_of(box, order)) << seed;
    }
}

}  // namespace
}  // namespace ddl::state
