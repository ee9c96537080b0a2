//! Sends requests that pass the guard to a complete broker.
//!
//! Startup is too slow to repeat for each input, so one broker serves many. Reproducing a crash may therefore need the
//! state that earlier inputs left.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, CreateTopicsRequest, InitProducerIdRequest, JoinGroupRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use oncelog_broker::api::service::{ClientPeer, HandledRequest, IncomingRequest, RequestService};
use oncelog_broker::api::{ApiHandlers, Ctx};
use oncelog_config::{Config, ConfigFlags, Environment, ListenerName};
use oncelog_engine::access::Principal;
use oncelog_server::{BrokerDependencies, RunningBroker, start};
use oncelog_wire::Api;
use tokio::runtime::{Builder, Runtime};

use super::{Seeds, frames};

const REQUESTS_PER_BROKER: usize = 300;

const SETTINGS: &str = r#"
listeners.external.bind = "127.0.0.1:0"
admin.bind = "127.0.0.1:0"
console.bind = "off"
storage.reserve_bytes = 0
create_topics = [{ name = "t", partitions = 3 }]
acl = { enabled = true, super_users = ["User:admin"] }
acls = ["allow guest Describe topic t*", "allow guest Read group t"]
"#;

thread_local! {
    static RUNTIME: Runtime = Builder::new_current_thread().enable_all().build().unwrap();
    static BROKER: RefCell<Option<Broker>> = const { RefCell::new(None) };
}

struct Broker {
    running: RunningBroker,
    handlers: ApiHandlers,
    config: Config,
    served: usize,
    _dir: tempfile::TempDir,
}

impl Broker {
    /// Starts a broker with a topic and a transactional id that are both named `t`.
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("oncelog.toml"), SETTINGS).unwrap();
        let around = Environment { dir: dir.path().into(), ..Environment::default() };
        let mut config = Config::load(&ConfigFlags::default(), &around).unwrap().config;
        config.data_dir = dir.path().join("data");
        let running = started(&config).await;
        let ctx = Ctx { broker: Arc::clone(&running.broker), config: Arc::new(config.clone()), advertised: Vec::new() };
        let mut broker = Self { running, handlers: ApiHandlers::new(Arc::new(ctx)), config, served: 0, _dir: dir };
        let init = InitProducerIdRequest::default().with_transactional_id(Some(name()));
        broker.ask(frames::request(&frame(&init.with_transaction_timeout_ms(60_000), 0)).unwrap()).await;
        broker
    }

    async fn ask(&mut self, request: IncomingRequest) {
        self.served += 1;
        let (api, version) = (request.api, request.version);
        let principal = Principal::user(if request.correlation_id % 2 == 0 { "guest" } else { "admin" });
        let address = ([127, 0, 0, 1], 1).into();
        let peer = ClientPeer {
            address,
            listener: ListenerName::External,
            connection: 1,
            local_port: 1,
            principal,
            state: Arc::default(),
        };
        let pending = self.handlers.call(&Arc::new(peer), request);
        // These wait for other clients. Any other request that is not answered counts as a hang.
        let reply = if matches!(api, Api::Fetch | Api::JoinGroup | Api::SyncGroup) {
            let Ok(reply) = tokio::time::timeout(Duration::from_millis(10), pending).await else { return };
            reply
        } else {
            pending.await
        };
        match reply {
            HandledRequest::Response(_) | HandledRequest::Short(_) => {
                let body = reply.to_body().unwrap();
                assert_eq!(Ok(body.len()), (frames::codec(api).response)(version, body), "{api} {version}");
            }
            HandledRequest::WithFiles(_) => assert_eq!(api, Api::Fetch),
            HandledRequest::Nothing => assert_eq!(api, Api::Produce),
            HandledRequest::Close(why) => assert!(!why.contains("cannot be encoded"), "{api} {version}: {why}"),
        }
    }

    /// Checks that no request has stored anything that makes the next startup fail.
    async fn restart_and_stop(self) {
        drop(self.handlers);
        self.running.stop().await.unwrap();
        started(&self.config).await.stop().await.unwrap();
    }
}

async fn started(config: &Config) -> RunningBroker {
    let parts =
        BrokerDependencies { on_broken: Box::new(|error| panic!("{error}")), ..BrokerDependencies::real(config) };
    start(config.clone(), parts).await.unwrap()
}

pub(crate) fn check(input: &[u8]) {
    let Some(request) = frames::request(input) else { return };
    RUNTIME.with(|runtime| {
        let mut broker = BROKER.take().unwrap_or_else(|| runtime.block_on(Broker::new()));
        runtime.block_on(broker.ask(request));
        if broker.served < REQUESTS_PER_BROKER {
            BROKER.set(Some(broker));
        } else {
            runtime.block_on(broker.restart_and_stop());
        }
    });
}

fn name<T: From<StrBytes>>() -> T {
    StrBytes::from("t").into()
}

fn frame<R: Request>(request: &R, version: i16) -> Vec<u8> {
    let mut frame = frames::head(Api::from_key(R::KEY).unwrap(), version);
    request.encode(&mut frame, version).unwrap();
    frame
}

/// Returns samples of every version filled with small numbers, plus requests that need other values to be valid.
pub(crate) fn seeds() -> Seeds {
    let samples = |(api, version)| [0, 1, 2].map(|number| frames::sample(api, version, 1, number));
    let mut seeds: Seeds = frames::versions().flat_map(samples).collect();
    let join = JoinGroupRequest::default().with_group_id(name()).with_session_timeout_ms(10_000);
    let protocols = vec![JoinGroupRequestProtocol::default().with_name(name())];
    let join = join.with_protocol_type("consumer".into()).with_protocols(protocols);
    seeds.extend([frame(&join, 0), frame(&join.with_group_instance_id(Some(name())), 9)]);
    for (key, value) in [("retention.ms", "1000"), ("compression.type", "lz4"), ("segment.bytes", "1048576")] {
        let configs = vec![CreatableTopicConfig::default().with_name(key.into()).with_value(Some(value.into()))];
        let topic = CreatableTopic::default().with_name(StrBytes::from(key).into()).with_configs(configs);
        let topics = vec![topic.with_num_partitions(1).with_replication_factor(1)];
        seeds.push(frame(&CreateTopicsRequest::default().with_topics(topics), 7));
    }
    let acl = AclCreation::default().with_resource_type(2).with_resource_name(name()).with_operation(2);
    let acl = acl.with_principal("User:guest".into()).with_host("127.0.0.0/8".into()).with_permission_type(3);
    seeds.push(frame(&CreateAclsRequest::default().with_creations(vec![acl]), 3));
    let user = ScramCredentialUpsertion::default().with_name(name()).with_mechanism(1).with_iterations(4096);
    let user = user.with_salt(vec![1; 16].into()).with_salted_password(vec![2; 32].into());
    seeds.push(frame(&AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]), 0));
    seeds
}
