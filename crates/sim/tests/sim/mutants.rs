use cartwheel_sim::ScenarioFile;
use cartwheel_sim::corpus::{Corpus, Mark, mutate};
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::scenario::Fault;
use cartwheel_sim::scenario::Span;
use cartwheel_sim::streams::{Component, Streams};
use cartwheel_sim::swarm;

#[test]
#[ignore = "second tier: slow"]
fn a_mutated_scenario_is_valid_and_stays_within_the_fault_budget() {
    let spelled_out = |seed| swarm::scenario(seed).run_and_spell_out(seed).1;
    let base = (3..)
        .map(spelled_out)
        .find(ScenarioFile::is_within_budget)
        .unwrap();
    let donor = spelled_out(2);
    let mut changed = 0;
    for seed in 0..50 {
        let mut stream = Streams::new(seed).stream(Component::Mutation);
        let mutant = mutate(&base, &donor, &mut stream);
        assert!(mutant.is_within_budget());
        assert_eq!(
            mutant.to_file().parse::<ScenarioFile>().map(|read| read.fault),
            Ok(mutant.fault.clone())
        );
        changed += u32::from(mutant.fault != base.fault);
    }
    assert!(changed > 40, "{changed} of 50 differ");
}

#[test]
fn a_mutant_gets_no_fault_that_its_cluster_cannot_undo() {
    let mut base = ScenarioFile {
        fault: Vec::new(),
        nemesis: None,
        ..swarm::scenario(3)
    };
    base.cluster.anti_entropy = false;
    base.cluster.spares = 1;
    let at = Span::from_ms(1);
    let node = base.cluster.nodes + 1;
    let fewer_homes = Fault::SetProps {
        at,
        node: 1,
        bucket: 0,
        n_val: Some(1),
        node_confirms: None,
        allow_mult: None,
        last_write_wins: None,
    };
    let donor = ScenarioFile {
        fault: vec![fewer_homes, Fault::Leave { at, node }],
        ..base.clone()
    };
    for seed in 0..50 {
        let mutant = mutate(&base, &donor, &mut Streams::new(seed).stream(Component::Mutation));
        assert_eq!(mutant.fault, [], "seed {seed}");
    }
}

#[test]
fn a_mutant_with_data_types_keeps_siblings() {
    let base = ScenarioFile {
        fault: Vec::new(),
        nemesis: None,
        ..swarm::data_types(3)
    };
    let one_value = Fault::SetProps {
        at: Span::from_ms(1),
        node: 1,
        bucket: 0,
        n_val: None,
        node_confirms: None,
        allow_mult: Some(false),
        last_write_wins: None,
    };
    let donor = ScenarioFile {
        fault: vec![one_value],
        ..base.clone()
    };
    assert_eq!(
        mutate(&base, &donor, &mut Streams::new(1).stream(Component::Mutation)).fault,
        []
    );
}

#[test]
fn a_corpus_rewards_states_of_the_protocol_and_mutates_settings_and_workload() {
    let text = "name = 'crashes'\nabout = ''\nduration = '1s'\nsettle = '60s'\ncluster = { nodes = 4, partitions = 8 }
        workload.registers = { keys = 4, clients = 1, rate = 20 }
        nemesis = { every = '200ms', lasts = '200ms', crash = 1 }";
    let base = ScenarioFile::parse("crashes", text).unwrap();
    let report = base.run(1);
    assert!(report.count(Counter::Crashes) > 0);
    let mut corpus = Corpus::default();
    corpus.learn([(base.clone(), report)]);
    assert!(corpus.marks().any(|mark| matches!(mark, Mark::State(..))));
    assert!(
        corpus
            .marks()
            .all(|mark| !matches!(mark, Mark::Count(Counter::Crashes, _)))
    );
    let mutants: Vec<ScenarioFile> = (0..100).map(|seed| corpus.scenario(seed, base.clone())).collect();
    assert!(
        mutants
            .iter()
            .all(|mutant| mutant.to_file().parse::<ScenarioFile>().is_ok())
    );
    assert!(mutants.iter().any(|mutant| mutant.cluster != base.cluster));
    assert!(mutants.iter().any(|mutant| mutant.workload != base.workload));
    assert!(mutants.iter().any(|mutant| mutant.nemesis != base.nemesis));
}
