// Returns the code in its argument from main(), and then crashes in the destructor of a static object.
#include <cstdlib>

int main(int /*count*/, char** arguments) {
    static const struct Crashes {
        ~Crashes() {
            std::abort();
        }
    } crashes;
    return std::atoi(arguments[1]);
}
