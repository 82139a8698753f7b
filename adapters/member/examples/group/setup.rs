//! What an operator prepares: the configuration, the addresses, the keys and the certificates. Here all are in one folder.

use crate::certificates::{Authority, DOMAIN};
use crate::museum::Museum;
use crate::{Result, ports};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{self, Name, custody};
use quorate::member::{Config, Keys, Node};
use quorate::{crdt::Document, rules::RulesNumber};
use quorate_member::{Client, Ed25519, Tcp, Tls};
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) const ANN: ClientId = ClientId::new(101);
pub(crate) const BOB: ClientId = ClientId::new(102);

const SETTINGS: &str = r#"
[consensus_group]
replication_factor = 5
heartbeat_timeout_ms = 150
bft_threshold = "lease_migration"
max_divergence_duration_ms = 30000
"#;

pub(crate) struct Setup {
    pub(crate) folder: PathBuf,
}

impl Setup {
    pub(crate) const fn at(folder: PathBuf) -> Self {
        Self { folder }
    }

    pub(crate) fn create(folder: &Path) -> Result<Self> {
        fs::write(folder.join("group.toml"), SETTINGS)?;
        let addresses = Vec::from_iter(ports::addresses(6).into_iter().map(|it| it.1));
        fs::write(folder.join("addresses"), addresses.join("\n"))?;
        let authority = Authority::new()?;
        fs::write(folder.join("authority.pem"), authority.pem())?;
        let nodes = || (1..=6).map(|id| format!("node-{id}"));
        for name in nodes().chain(["administer".to_owned()]) {
            fs::write(folder.join(format!("{name}.pem")), authority.identity(&name)?)?;
        }
        for name in nodes().chain(["operator".to_owned(), ANN.to_string(), BOB.to_string()]) {
            Ed25519::create(folder.join(format!("{name}.key")))?;
        }
        Ok(Self::at(folder.to_owned()))
    }

    pub(crate) fn data(&self, id: u64) -> PathBuf {
        self.folder.join(format!("data-{id}"))
    }

    pub(crate) fn keys(&self, name: &str) -> Result<Ed25519> {
        Ok(Ed25519::load(self.folder.join(format!("{name}.key")))?)
    }

    fn node(&self, id: u64) -> Result<Node> {
        Ok(Node::new(NodeId::new(id)).with_key(self.keys(&format!("node-{id}"))?.public()))
    }

    pub(crate) fn config(&self) -> Result<Config> {
        let founders = (1..=5).map(|id| self.node(id)).collect::<Result<Vec<_>>>()?;
        let config = Config::new(GroupId::new(1), founders)
            .for_streams()
            .with_operator(self.keys("operator")?.public())
            .with_client(ANN, self.keys(&ANN.to_string())?.public())
            .with_client(BOB, self.keys(&BOB.to_string())?.public());
        Ok(quorate_member::configure(config, fs::read(self.folder.join("group.toml"))?)?)
    }

    pub(crate) fn first_state() -> Result<Museum> {
        let holders = custody::Config::new(lease::Config::default())
            .with_holder(ANN, Name::new("ann")?)?
            .with_holder(BOB, Name::new("bob")?)?;
        let rules = RulesNumber::new(7).ok_or("the library is too old")?;
        let leases = lease::Custody::with_rules(holders, Default::default(), rules);
        Ok(Museum { leases, visitors: Document::with_rules(rules) })
    }

    /// With the certificate of this name.
    pub(crate) fn tcp(&self, name: &str) -> Result<Tcp> {
        let identity = self.folder.join(format!("{name}.pem"));
        let tls = Tls::load(DOMAIN, identity, self.folder.join("authority.pem"))?;
        let addresses = fs::read_to_string(self.folder.join("addresses"))?;
        Ok(Tcp::new((1..).map(NodeId::new).zip(addresses.lines())).with_tls(&tls))
    }

    pub(crate) fn client(&self, id: ClientId) -> Result<Client<Museum>> {
        let keys = [(id, self.keys(&id.to_string())?)];
        Ok(Client::builder(&self.config()?).with_keys(keys).connect(self.tcp("administer")?)?)
    }

    /// A client that asks this node first.
    pub(crate) fn client_near(&self, id: u64) -> Result<Client<Museum>> {
        let config = self.config()?.with_contacts([self.node(id)?]);
        Ok(Client::builder(&config).connect(self.tcp("administer")?)?)
    }

    pub(crate) fn operator(&self) -> Result<Client<Museum>> {
        let builder = Client::builder(&self.config()?).as_operator(self.keys("operator")?);
        Ok(builder.connect(self.tcp("administer")?)?)
    }
}
