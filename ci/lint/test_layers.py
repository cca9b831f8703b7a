import tempfile
import unittest
from pathlib import Path

from layers import check

FORBIDDEN = [
    "use crate::high::A;",
    "use crate::{\n    low::{A, B},\n    high::C,\n};",
    "use super::super::high::A;",
    "mod inner {\n    use super::super::super::high::A;\n}",
    "use crate::stray::A;",
    "use crate::A;",
    "use crate::*;",
    "pub use crate::high::A;",
    """fn f<'a>() { g('"', "//", crate::high::h(), "") }""",
    "#[cfg(test)]\nmod tests;\nuse crate::high::A;",
    "#[cfg(test)]\nfn f() {\n    g();\n}\nuse crate::high::A;",
]
ALLOWED = [
    "use crate::{BUILD, low::{A, high}};",
    "use super::high;",
    "mod a {\n    mod b {\n        use super::super::super::A;\n    }\n}",
    "/// [`crate::high`]",
    'const A: &str = r#"" crate::high"#;',
    '#[cfg(test)]\nmod tests {\n    const A: &str = "\n}\n";\n    use crate::high::A;\n}',
]


def count_violations(code: str, name: str = "low/child") -> int:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "low").mkdir()
        files = {"low": "mod child;", "low/child": "", "high": "use crate::low::A;", name: code}
        for module, text in files.items():
            Path(folder, f"{module}.rs").write_text(text)
        return len(list(check(Path(folder), ["low", "high"])))


class Layers(unittest.TestCase):
    def test_only_forbidden_paths_are_reported(self) -> None:
        for code in FORBIDDEN + ALLOWED:
            with self.subTest(code):
                self.assertEqual(count_violations(code), int(code in FORBIDDEN))

    def test_a_module_outside_the_layers_is_reported(self) -> None:
        self.assertEqual(count_violations("", "stray"), 1)


if __name__ == "__main__":
    unittest.main()
