"""The releases whose stored files must open in this version. CONTRIBUTING.md says how to add one."""

# Their commits, the oldest first.
RELEASES = ["9aafad0", "717f2db", "df2c6aa", "bfd39ef9", "43c04ad4", "7712bc3a", "03fc4e1a", "4f9e5fd4"]
RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_0_7 = RELEASES[3:8]
NEWEST_RELEASE = RELEASES[-1]


def releases_since(first):
    return RELEASES[RELEASES.index(first):]
