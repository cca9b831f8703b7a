fn main() -> std::process::ExitCode {
    cartwheel::run()
}
