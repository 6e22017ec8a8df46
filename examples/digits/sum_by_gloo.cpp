#include <gloo/allreduce.h>
#include <gloo/math.h>

#include <ddlaunch/gloo.hpp>

#include "sum.hpp"

digits::Sum digits::make_sum(ddlaunch::Round& round, std::chrono::milliseconds timeout) {
    ddlaunch::gloo::Options options;
    options.timeout = timeout;
    return [context = ddlaunch::gloo::make_context(round, options)](Numbers& numbers) {
        gloo::AllreduceOptions sum(context);
        sum.setOutput(numbers.data(), numbers.size());
        sum.setReduceFunction([](auto... arrays) { gloo::sum<double>(arrays...); });
        gloo::allreduce(sum);
    };
}
