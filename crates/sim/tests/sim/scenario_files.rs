use cartwheel_sim::scenario::{ListingSpec, Scenario, Span};
use cartwheel_sim::{run_and_spell_out, swarm};

#[test]
fn a_written_scenario_can_be_read_again() {
    for seed in 0..30 {
        let scenario = swarm::scenario(seed);
        assert_eq!(scenario.to_file().parse().as_ref(), Ok(&scenario), "{}", scenario.to_file());
    }
    let (_, explicit) = run_and_spell_out(&swarm::scenario(3), 3);
    assert_eq!(explicit.to_file().parse(), Ok(explicit));
    let listing = Some(ListingSpec { every: Span::from_ms(100) });
    let rare = Scenario { seed: Some(u64::MAX), rest: Span::from_ms(1), listing, ..swarm::scenario(1) };
    assert_eq!(rare.to_file().parse().as_ref(), Ok(&rare));
    let mut unlimited = rare;
    unlimited.expect.diverged_keys_max = u64::MAX;
    let written: Scenario = unlimited.to_file().parse().expect("valid");
    assert_eq!((written.duration, written.seed), (unlimited.duration, unlimited.seed));
}
