//! The tokens of SaslAuthenticate, which a script names instead of spelling out their bytes.

use oncelog_auth::scram::ScramClient;
use oncelog_engine::access::ScramMechanism;

use crate::codec::{hex, unhex};
use crate::tree::Tree;

const FIELD: &str = "AuthBytes";

/// The SCRAM-SHA-256 exchange that a script began last.
#[derive(Default)]
pub(crate) struct Tokens {
    client: Option<ScramClient>,
    challenge: Vec<u8>,
    proof: Vec<u8>,
}

impl Tokens {
    /// Replaces the named token in the body, if there is one, with its bytes.
    pub(crate) fn fill(&mut self, body: Tree) -> Result<Tree, String> {
        let Some(words) = body.get(FIELD).and_then(Tree::as_list) else { return Ok(body) };
        let words: Vec<&str> = words.iter().filter_map(Tree::as_text).collect();
        let token = match words[..] {
            ["plain", user, password] => format!("\0{user}\0{password}").into_bytes(),
            ["first", user, password] => {
                self.client.insert(ScramClient::new(ScramMechanism::Sha256, user, password)).first()
            }
            ["same-first"] => self.client.as_ref().ok_or("no exchange has begun")?.first(),
            ["proof"] => self.prove(&self.challenge.clone())?,
            ["proof-of-another-nonce"] => {
                let changed = String::from_utf8_lossy(&self.challenge).replacen(",s=", "x,s=", 1);
                self.prove(changed.as_bytes())?
            }
            ["same-proof"] => self.proof.clone(),
            _ => return Err(format!("{words:?} is no token")),
        };
        Ok(Tree::Fields(vec![(FIELD.to_owned(), Tree::Text(hex(&token)))]))
    }

    /// Saves the broker's token if the response has one.
    pub(crate) fn hear(&mut self, answer: &Tree) {
        if let Some(digits) = answer.get(FIELD).and_then(Tree::as_text) {
            self.challenge = unhex(digits).unwrap();
        }
    }

    fn prove(&mut self, challenge: &[u8]) -> Result<Vec<u8>, String> {
        let client = self.client.as_mut().ok_or("no exchange has begun")?;
        self.proof = client.prove(challenge).map_err(|failure| failure.to_string())?;
        Ok(self.proof.clone())
    }
}
