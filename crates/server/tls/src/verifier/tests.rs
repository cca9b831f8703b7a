//! Compares the verdicts on revoked certificates with those of `openssl verify -crl_check_all`.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::super::files::chain;
use super::*;

const EC: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const CA: &str = "-addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign,cRLSign";
const LEAF: &str = "-addext basicConstraints=critical,CA:FALSE";
const KEY_ID: &str = "authorityKeyIdentifier=keyid";

struct Files(TempDir);

impl Files {
    fn new() -> Self {
        let files = Self(tempfile::tempdir().expect("a directory"));
        files.issue_certificates();
        files.issue_lists();
        files
    }

    fn issue_certificates(&self) {
        for (file, name, issuer, serial, key, kind) in [
            ("root", "root", "", 1, EC, CA),
            ("next", "root", "", 1, EC, CA),
            ("rsa", "rsa", "", 1, "rsa:2048", CA),
            ("ed", "ed", "", 1, "ed25519", CA),
            ("middle", "middle", "root", 2, EC, CA),
            ("low", "low", "middle", 3, EC, CA),
            ("ann", "ann", "root", 200, EC, LEAF),
            ("bob", "bob", "root", 201, EC, LEAF),
            ("of-next", "ann", "next", 200, EC, LEAF),
            ("of-rsa", "ann", "rsa", 200, EC, LEAF),
            ("of-ed", "ann", "ed", 200, EC, LEAF),
            ("of-middle", "ann", "middle", 200, EC, LEAF),
            ("of-low", "ann", "low", 200, EC, LEAF),
        ] {
            let signer = match issuer {
                "" => String::new(),
                _ => format!("-CA {issuer} -CAkey {issuer}.key"),
            };
            assert!(self.openssl(&format!(
                "req -x509 -newkey {key} -nodes -keyout {file}.key -out {file} -subj /CN={name} -set_serial {serial} \
                 {signer} {kind}"
            )));
        }
    }

    fn issue_lists(&self) {
        let point = |settings| format!("issuingDistributionPoint=critical,@point\n[point]\n{settings}");
        for (file, issuer, revoked, options, extensions) in [
            ("root-0", "root", "", "", KEY_ID),
            ("next-0", "next", "", "", KEY_ID),
            ("middle-0", "middle", "", "", KEY_ID),
            ("low-0", "low", "", "", KEY_ID),
            ("root-ann", "root", "ann -crl_reason keyCompromise", "", KEY_ID),
            (
                "root-held",
                "root",
                "ann -crl_hold holdInstructionNone",
                "-crl_lastupdate 20200101000000Z",
                KEY_ID,
            ),
            ("root-v1", "root", "ann", "", ""),
            (
                "root-future",
                "root",
                "",
                "-crl_lastupdate 20900101000000Z -crl_nextupdate 20900201000000Z",
                "2.5.29.20=ASN1:INTEGER:8",
            ),
            ("root-9", "root", "ann", "", "2.5.29.20=ASN1:INTEGER:9"),
            ("root-middle", "root", "middle", "", KEY_ID),
            ("root-users", "root", "ann", "", &point("onlyuser=TRUE")),
            ("root-cas", "root", "", "", &point("onlyCA=TRUE")),
            (
                "root-moved",
                "root",
                "ann",
                "",
                &point("fullname=URI:http://new.example/root.crl"),
            ),
            ("middle-ann", "middle", "of-middle", "", KEY_ID),
            ("sha1-0", "rsa", "", "-md sha1", KEY_ID),
            ("sha1-ann", "rsa", "of-rsa", "-md sha1", KEY_ID),
            (
                "pss-ann",
                "rsa",
                "of-rsa",
                "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest",
                KEY_ID,
            ),
            ("ed-ann", "ed", "of-ed", "", KEY_ID),
            ("root-sha1", "root", "", "-md sha1", KEY_ID),
            ("root-indirect", "root", "", "", &point("indirectCRL=TRUE")),
            ("root-delta", "root", "", "", "2.5.29.27=critical,ASN1:INTEGER:1"),
            ("root-unknown", "root", "", "", "1.2.3.4=critical,ASN1:NULL"),
        ] {
            let version_2 = if extensions.is_empty() {
                String::new()
            } else {
                format!("crl_extensions=more\n[more]\n{extensions}")
            };
            self.write("index", b"");
            let config = format!(
                "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=7\n\
                 certificate={issuer}\nprivate_key={issuer}.key\n{version_2}\n"
            );
            self.write("config", config.as_bytes());
            assert!(revoked.is_empty() || self.openssl(&format!("ca -config config -revoke {revoked}")));
            assert!(
                self.openssl(&format!("ca -config config -gencrl -out {file} {options}")),
                "{file}"
            );
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        fs::write(self.0.path().join(name), bytes).expect("written");
    }

    fn openssl(&self, line: &str) -> bool {
        let mut command = Command::new("openssl");
        let done = command
            .current_dir(self.0.path())
            .args(line.split_whitespace())
            .output();
        done.expect("openssl is installed").status.success()
    }

    fn joined(&self, names: &str) -> FileContent {
        let read = |name| fs::read(self.0.path().join(name)).expect(name);
        FileContent {
            path: "ca.pem".into(),
            bytes: names.split(' ').flat_map(read).collect(),
        }
    }

    fn verifier(&self, ca: &str) -> Result<Arc<Verifier>, String> {
        Verifier::new(&self.joined(ca), &self.joined("bob"), None).map_err(|error| error.to_string())
    }

    fn is_accepted(&self, ca: &str, sent: &str) -> bool {
        let sent = chain(&self.joined(sent)).expect("PEM");
        let verifier = self.verifier(ca).expect(ca);
        match verifier.verify(&sent[0], &sent[1..], None, UnixTime::now()) {
            Ok(()) => true,
            Err(error) => {
                assert_eq!(error, CertificateError::Revoked.into(), "{ca}");
                false
            }
        }
    }
}

#[test]
#[ignore = "second tier: needs openssl"]
fn the_verdicts_are_those_of_openssl() {
    let files = Files::new();
    for (ca, sent, is_valid) in [
        ("root root-ann", "ann", false),
        ("root root-ann", "bob", true),
        ("root root-v1", "ann", false),
        ("root root-v1", "bob", true),
        ("root root-held", "ann", false),
        ("root root-future root-9", "ann", false),
        ("root root-held root-0", "ann", true),
        ("root root-0 root-held", "ann", true),
        ("root root-users root-cas", "ann", false),
        ("root root-users root-cas", "bob", true),
        ("root root-moved", "ann", false),
        ("root root-ann next next-0", "ann", false),
        ("root root-ann next next-0", "of-next", true),
        ("root-ann next next-0", "of-next", true),
        ("root root-ann middle-0", "of-middle middle", true),
        ("root root-0 middle-ann", "of-middle middle", false),
        ("root root-middle middle-0", "of-middle middle", false),
        ("middle root root-middle middle-0", "of-middle", false),
        ("middle root root-middle middle-0", "ann", true),
        ("low middle root root-0 middle-0 low-0", "of-low", true),
        ("low middle root root-middle middle-0 low-0", "of-low", false),
        ("root root-middle middle-0 low-0", "of-low low middle", false),
        ("rsa sha1-0", "of-rsa", true),
        ("rsa sha1-ann", "of-rsa", false),
        ("rsa pss-ann", "of-rsa", false),
        ("ed ed-ann", "of-ed", false),
    ] {
        files.write("trusted", &files.joined(ca).bytes);
        files.write("sent", &files.joined(sent).bytes);
        let of_openssl = files.openssl("verify -crl_check_all -CAfile trusted -untrusted sent sent");
        assert_eq!(
            (files.is_accepted(ca, sent), of_openssl),
            (is_valid, is_valid),
            "{sent} with {ca}"
        );
    }
}

#[test]
#[ignore = "second tier: needs openssl"]
fn a_list_that_cannot_be_applied_or_that_goes_missing_is_refused_by_name() {
    let files = Files::new();
    for (ca, why) in [
        ("root root-sha1", "unsupported kind of signature"),
        ("root root-indirect", "is indirect"),
        ("root root-delta", "is a delta"),
        ("root root-unknown", "extension 1.2.3.4"),
        ("next root-v1", "signature does not match"),
    ] {
        let error = files.verifier(ca).expect_err(ca);
        assert!(
            error.contains("list of CN=root") && error.contains(why),
            "{error}"
        );
    }

    let lists = |ca| files.verifier(ca).expect(ca);
    for (before, after, is_allowed) in [
        ("root root-ann", "root next", false),
        ("root root-ann", "root root-held", false),
        ("root middle-ann", "root", false),
        ("root root-held", "root root-0", true),
        ("root root-future root-9", "root root-9", true),
        ("root root-future root-9", "root root-future", false),
        ("root root-ann next", "next", true),
        ("root middle-ann", "root middle middle-ann", true),
    ] {
        let result = lists(after).lists.check_replaces(&lists(before).lists);
        assert_eq!(result.is_ok(), is_allowed, "{after} after {before}");
    }
}
