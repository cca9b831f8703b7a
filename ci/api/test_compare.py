"""Runs the installed rustdoc on two releases of a small crate, so that a new format of its JSON hides no break."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from compare import breaks, parse, to_text
from listing import Api, Listing

# Each case is the code of a module, a part of it, and what replaces that part in the next release.
BREAKING = {
    "removed": ("pub fn f() {}", "pub", ""),
    "removed_hidden": ("#[doc(hidden)] pub fn f() {}", "pub", ""),
    "removed_path": ("pub mod a { pub struct S; } pub use a::*;", "pub use", "use"),
    "parameter": ("pub struct S; impl S { pub fn f(&self, _: u8) {} }", "u8", "u16"),
    "receiver": ("pub struct S; impl S { pub fn f(&self) {} }", "&self", "&mut self"),
    "bound": ("pub fn f<T: Clone>(_: T) {}", "Clone", "Copy"),
    "constness": ("pub const fn f() {}", "const", ""),
    "field_type": ("#[non_exhaustive] pub struct S { pub a: Vec<u8> }", "u8", "u16"),
    "field": ("pub struct S { pub a: u8 }", "u8", "u8, pub b: u8"),
    "private_field": ("pub struct S(pub u8);", "u8", "u8, u8"),
    "variant": ("pub enum E { A }", "A", "A, #[doc(hidden)] B"),
    "field_of_variant": ("#[non_exhaustive] pub enum E { A { a: u8 } }", "u8", "u8, b: u8"),
    "late_attribute": ("pub enum E { A }", "pub", "#[non_exhaustive] pub"),
    "array": ("const N: usize = 1; pub struct S; impl S { pub const ALL: [u8; N] = [0; N]; }", "1", "2"),
    "derived_trait": ("#[derive(Clone, Copy)] pub struct S;", ", Copy", ""),
    "auto_trait": ("pub struct S(u8);", "u8", "std::rc::Rc<u8>"),
    "required_method": ("pub trait T { fn f(&self); }", ";", "; fn g(&self);"),
    "closed_type": ("pub fn f() {}", "{}", "{} pub struct S { pub a: u8 }"),
    "leaked_internal": ("pub mod internal { pub struct S; } fn f(_: internal::S) {}", "fn f", "pub fn f"),
    "made_internal": ("pub mod internal { pub struct S; } #[doc(hidden)] pub fn f(_: u8) {}", "u8", "internal::S"),
    "also_internal": ("pub enum E { A } pub mod internal { pub use super::E; }", "A", "A, B"),
}
COMPATIBLE = {
    "internal_type": ("pub mod internal { pub enum E { A } }", "A", "A, B"),
    "internal_function": ("pub mod internal { pub struct S; } #[doc(hidden)] pub fn f(_: internal::S) {}", "f(", "g("),
    "open_struct": ("pub struct S { a: u8 }", "u8", "u8, pub b: u8"),
    "open_enum": ("#[non_exhaustive] pub enum E { A }", "A", "A, B(u8)"),
    "open_type": ("pub fn f() {}", "{}", "{} #[non_exhaustive] pub struct S { pub a: u8 }"),
    "provided_method": ("pub trait T { fn f(&self); }", ";", "; fn g(&self) {}"),
    "further_trait": ("#[derive(Clone)] pub struct S;", "Clone", "Clone, Debug"),
    "moved": ("mod old { pub struct S; } pub use old::S; pub fn f(old: S) {}", "old", "new"),
    "renamed_function": ("pub fn old() {}", "old() {}", "f() {} pub use f as old;"),
    "named_lifetime": ("pub struct S<'a>(&'a u8); impl S<'_> { pub fn f() {} }", " S<'_>", "<'a> S<'a>"),
    "renamed": ("pub struct Old {} pub fn f(_: Old) {}", "Old {}", "N {} pub type Old = N;"),
}


def listing(modules: dict[str, str], released: Listing) -> Listing:
    code = "\n".join(f"pub mod {name} {{ {body} }}" for name, body in modules.items())
    command = [str(Path(__file__).with_name("rustdoc.sh")), "-", "--crate-name=c", "--crate-type=lib", "--edition=2024"]
    with tempfile.TemporaryDirectory() as directory:
        variables = {"API_CRATES": "c", "CARGO_CRATE_NAME": "c", "API_JSON": directory}
        subprocess.run(command, input=code, text=True, env=os.environ | variables, check=True)
        return Api(Path(directory), released).listing()


class Comparison(unittest.TestCase):
    def test_exactly_the_breaking_changes_are_reported(self) -> None:
        cases = (BREAKING | COMPATIBLE).items()
        released = parse(to_text(listing({name: code for name, (code, _, _) in cases}, {})))
        present = listing({name: code.replace(old, new) for name, (code, old, new) in cases}, released)
        self.assertEqual({path.split("::")[1] for path, _ in breaks(released, present)}, set(BREAKING))


if __name__ == "__main__":
    unittest.main()
