import subprocess

import aim

DIFF = """--- a/a.rs
+++ b/a.rs
@@ -3 +3 @@ fn f() {
-old
+new
@@ -9,2 +8,0 @@
-gone
-gone
--- /dev/null
+++ b/b.rs
@@ -0,0 +1,2 @@
+one
+two
"""


def test_changed_added_and_removed_lines_are_found():
    assert aim.changed_lines(DIFF) == {("a.rs", 3), ("a.rs", 9), ("b.rs", 1), ("b.rs", 2)}


def test_a_rare_line_gets_as_many_scenarios_as_a_common_one():
    reached_by = {("a.rs", 1): range(64), ("a.rs", 2): [13, 40, 41, 60], ("a.rs", 3): []}
    finders = {place: [] for place in reached_by}
    reads = []

    def executed(seeds):
        reads.append(seeds)
        return {place for place, found in reached_by.items() if set(found) & set(seeds)}

    aim.add_finders(finders, range(64), executed)
    assert finders == {("a.rs", 1): [0, 1, 2], ("a.rs", 2): [13, 40, 41], ("a.rs", 3): []}
    assert len(reads) < 40


def test_an_unknown_commit_is_refused():
    result = subprocess.run([aim.__file__, "nowhere"], capture_output=True, text=True, check=False)
    assert result.returncode == 1 and "nowhere is no commit" in result.stderr
