use cartwheel_sim::internal::corpus::mutate;
use cartwheel_sim::internal::nemesis::Budget;
use cartwheel_sim::internal::{Fault, Scenario, swarm};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::streams::{Component, Streams};

#[test]
#[ignore = "second tier: slow"]
fn a_mutated_scenario_is_valid_and_stays_within_the_fault_budget() {
    let spelled_out = |seed| swarm::scenario(seed).run_and_spell_out(seed).1;
    let (base, donor) = (spelled_out(3), spelled_out(4));
    let mut changed = 0;
    for seed in 0..50 {
        let mut stream = Streams::new(seed).stream(Component::Mutation);
        let mutant = mutate(&base, &donor, &mut stream);
        assert!(Budget::new(&mutant.cluster).covers(&mutant));
        assert_eq!(mutant.to_file().parse::<Scenario>().map(|read| read.fault), Ok(mutant.fault.clone()));
        changed += u32::from(mutant.fault != base.fault);
    }
    assert!(changed > 40, "{changed} of 50 differ");
}

#[test]
fn a_mutant_gets_no_fault_that_its_cluster_cannot_undo() {
    let mut base = Scenario { fault: Vec::new(), nemesis: None, ..swarm::scenario(3) };
    (base.cluster.anti_entropy, base.cluster.spares) = (false, 1);
    let (at, node) = (Span::from_ms(1), base.cluster.nodes + 1);
    let fewer_homes = Fault::SetBucketProps {
        at,
        node: 1,
        bucket: 0,
        n_val: Some(1),
        node_confirms: None,
        allow_mult: None,
        last_write_wins: None,
    };
    let donor = Scenario { fault: vec![fewer_homes, Fault::Leave { at, node }], ..base.clone() };
    for seed in 0..50 {
        let mutant = mutate(&base, &donor, &mut Streams::new(seed).stream(Component::Mutation));
        assert_eq!(mutant.fault, [], "seed {seed}");
    }
}
