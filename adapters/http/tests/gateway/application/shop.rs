//! The applications.

use super::*;

/// The release of the shop that this process is. A client has the newest commands.
pub(super) fn release() -> &'static str {
    static NAME: LazyLock<String> =
        LazyLock::new(|| env::var("RELEASE").unwrap_or("new command".into()));
    &NAME
}

#[derive(Clone, Default)]
pub(super) struct Shop {
    stock: i64,
    sold: i64,
    labels: Vec<Label>,
}

/// A type that the service also sends as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Label {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Command {
    Clear(()),
    Deliver(i64),
    Sell(i64),
    /// Divides the stock, and so panics for 0.
    Share(i64),
    /// Sets the stock from the order of a `HashMap`.
    Draw(()),
    /// Adds the values to the stock, which does not depend on their order.
    DeliverAll(HashMap<u8, i64>),
    AddLabel(()),
    /// Responds with a `Label`.
    PrintLabel(()),
    Import(serde_json::Value),
    /// The only critical command.
    Audit(()),
    /// The first release lacks it.
    Refund(i64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Response {
    Stock(i64),
    Printed(Label),
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Query {
    Stock,
    /// Divides the stock, and so panics for 0.
    PerHead(i64),
}

impl Application for Shop {
    type Command = Command;
    type Response = Response;
    type Query = Query;
    type Answer = i64;

    const KIND: &'static str = "shop";

    fn version() -> u32 {
        if matches!(release(), "new command" | "new field" | "at most five") { 2 } else { 1 }
    }

    fn version_needed_by(command: &Command) -> u32 {
        if matches!(command, Refund(_)) { Self::version() } else { 1 }
    }

    fn former_state(_: u32) -> Option<Former<Self>> {
        Some(Former::new(
            |FirstState { stock, sold, labels }| Self { stock, sold, labels },
            |it| FirstState { stock: it.stock, sold: it.sold, labels: it.labels.clone() },
        ))
    }

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        match command {
            Sell(6..) if release() == "at most five" => Response::Stock(self.stock),
            _ => self.apply_former(1, at, command),
        }
    }

    fn apply_former(&mut self, _: u32, _: Position, command: &Command) -> Response {
        match command {
            Clear(()) => self.stock = 0,
            Deliver(count) | Refund(count) => self.stock += count,
            Sell(count) => (self.stock, self.sold) = (self.stock - count, self.sold + count),
            Share(heads) => self.stock /= heads,
            Draw(()) => {
                self.stock = HashMap::<i64, ()>::from_iter((0..5_000).map(|it| (it, ())))
                    .into_keys()
                    .next()
                    .unwrap()
            }
            DeliverAll(all) => self.stock += all.values().sum::<i64>(),
            AddLabel(()) => self.labels.push(Label { text: None }),
            PrintLabel(()) => return Response::Printed(Label { text: None }),
            Import(_) | Audit(()) => {}
        }
        Response::Stock(self.stock)
    }

    fn answer(&self, query: &Query) -> i64 {
        match query {
            Query::Stock => self.stock,
            Query::PerHead(heads) => self.stock / heads,
        }
    }

    fn class(command: &Command) -> Class {
        if matches!(command, Audit(())) { Class::Critical } else { Class::Normal }
    }
}

/// Gives `Shop` the serde of a derived struct with these fields, for each release.
macro_rules! states {
    ($($release:pat => $name:ident { $($field:ident: $of:ty),* $(; $new:ident)? })*) => {
        $(#[derive(Serialize, Deserialize)]
        #[serde(rename = "Shop")]
        struct $name { $($field: $of,)* $(#[serde(default)] $new: i64)? })*
        impl Serialize for Shop {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match release() { $($release => $name { $($field: self.$field.clone(),)* $($new: 0)? }.serialize(to),)* }
            }
        }
        impl<'a> Deserialize<'a> for Shop {
            fn deserialize<D: Deserializer<'a>>(from: D) -> Result<Self, D::Error> {
                match release() { $($release => $name::deserialize(from).map(|it| Self { $($field: it.$field),* }),)* }
            }
        }
    };
}

states! {
    "new field" => NewField { stock: i64, sold: i64, labels: Vec<Label>; refunds }
    "fields reordered" => FieldsReordered { sold: i64, stock: i64, labels: Vec<Label> }
    _ => FirstState { stock: i64, sold: i64, labels: Vec<Label> }
}

/// Gives `Command` the serde of a derived enum with these variants, for each release.
macro_rules! commands {
    ($($release:pat => $name:ident [$($front:ident),*] [$($back:ident),*])*) => {
        commands! { @ $($release => $name {
            Clear(()), $($front(i64),)* Share(i64), Draw(()), DeliverAll(HashMap<u8, i64>), AddLabel(()),
            PrintLabel(()), Import(serde_json::Value), Audit(()) $(, $back(i64))*
        })* }
    };
    (@ $($release:pat => $name:ident { $($variant:ident($of:ty)),* })*) => {
        $(#[derive(Serialize, Deserialize)]
        #[serde(rename = "Command")]
        enum $name { $($variant($of)),* })*
        impl Serialize for Command {
            #[allow(unreachable_patterns)]
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match release() { $($release => match self.clone() { $($variant(it) => $name::$variant(it),)* _ => unreachable!() }.serialize(to),)* }
            }
        }
        impl<'a> Deserialize<'a> for Command {
            fn deserialize<D: Deserializer<'a>>(from: D) -> Result<Self, D::Error> {
                Ok(match release() { $($release => match $name::deserialize(from)? { $($name::$variant(it) => $variant(it)),* },)* })
            }
        }
    };
}

commands! {
    "new command" => NewCommand [Deliver, Sell] [Refund]
    "command inserted" => CommandInserted [Deliver, Refund, Sell] []
    _ => FirstCommands [Deliver, Sell] []
}

/// The stock of the shop in one file.
pub(super) struct Store {
    file: PathBuf,
    stock: i64,
    notes: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Store {
    pub(super) fn open(folder: &Path) -> Result<Self, Error> {
        let file = folder.join("store.json");
        let (stock, notes): (i64, Vec<Note>) =
            fs::read(&file).map_or(Ok(Default::default()), |it| serde_json::from_slice(&it))?;
        Ok(Self { file, stock, notes: notes.into_iter().collect() })
    }
}

impl Database for Store {
    type Command = Command;
    type Response = Response;
    type Query = Query;
    type Answer = i64;
    type Transaction = Shop;
    type View = i64;

    const KIND: &'static str = "store";

    fn version() -> u32 {
        Shop::version()
    }

    fn version_needed_by(command: &Command) -> u32 {
        Shop::version_needed_by(command)
    }

    fn begin(&mut self) -> Result<Shop, Error> {
        Ok(Shop { stock: self.stock, ..Shop::default() })
    }

    fn apply(shop: &mut Shop, at: Position, command: &Command) -> Result<Response, Error> {
        Ok(shop.apply(at, command))
    }

    fn commit(&mut self, shop: Shop, commit: Commit) -> Result<(), Error> {
        self.notes.retain(|key, _| !commit.removed.contains(key));
        self.notes.extend(commit.notes);
        self.stock = shop.stock;
        let part = self.file.with_extension("part");
        fs::write(&part, serde_json::to_vec(&(self.stock, self.notes()?))?)?;
        Ok(fs::rename(part, &self.file)?)
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.notes.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<i64, Error> {
        Ok(self.stock)
    }

    fn answer(stock: &i64, query: &Query) -> Result<i64, Error> {
        Ok(Shop { stock: *stock, ..Shop::default() }.answer(query))
    }

    fn export(stock: &i64, to: &mut dyn Write) -> Result<(), Error> {
        Ok(serde_json::to_writer(to, stock)?)
    }

    fn import(shop: &mut Shop, from: &mut dyn Read) -> Result<(), Error> {
        shop.stock = serde_json::from_reader(from)?;
        Ok(())
    }
}
