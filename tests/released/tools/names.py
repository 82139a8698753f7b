"""Adds the public names of a release to the list that compiles only while the library crates offer all of them.

    names.py API LIST

API is the folder that `api.sh COMMIT` prints. LIST keeps all that it has, because a later release hides the names that it has replaced.

No function in the list is ever called. Each line holds one thing:

- a path: `use`;
- a struct or an enum: a pattern with every field and its type, which has no `..` and no `_` arm if the type is open;
- a function, a method or a constant: a use of it with the parameters, the result and the bounds that it had;
- a trait: a use of each item, and an implementation that has only the required ones;
- the traits that a type implements.
"""

import functools
import itertools
import json
import re
import sys
from pathlib import Path

CRATES = ["quorate"] + [f"quorate_{name}" for name in ("host", "std", "tokio", "http", "sim", "flash")]
FORMAT = 57  # Of rustdoc's JSON: Rust 1.95 writes it.
# Rustdoc names the module that defines an item of another crate, which may be private.
FOREIGN = {"core": "std", "alloc": "std", "serde_core": "serde"}
NESTED = {"serde": ["de", "ser"], "std::os": ["fd"], "std::sync": ["mpsc", "atomic"], "tokio::sync": ["mpsc", "watch", "oneshot"]}
# Traits that only the compiler implements, and those of features that `tests/released` does not enable.
UNNAMED = {"StructuralPartialEq", "TrivialClone", "Freeze", "UnsafeUnpin", "Drop", "Arbitrary", "Format"}
# Paths of such features. `semver.sh` holds the features.
DISABLED = {"quorate_std::Authority", "quorate_tokio::Authority"}
# Of the automatic traits, programs rely on these.
AUTOMATIC = {"Send", "Sync"}


class Unnameable(Exception):
    """A type or a trait has no public path."""


def split(tagged):
    return (tagged, None) if isinstance(tagged, str) else next(iter(tagged.items()))


def is_hidden(item):
    return any("doc(hidden)" in json.dumps(attribute) for attribute in item["attrs"])


def is_public(item):
    return item["visibility"] == "public" and not is_hidden(item)


def is_closed(item):
    return "non_exhaustive" in item["attrs"]


class Crate:
    public = {}  # The shortest public path of each item of all crates, by the path of its definition.

    def __init__(self, name, file):
        data = json.loads(file.read_text())
        if data["format_version"] != FORMAT:
            sys.exit(f"{file} has the format {data['format_version']}; adapt this script, which knows {FORMAT}")
        self.name, self.index, self.paths = name, data["index"], data["paths"]
        self.modules, self.items, self.own = {}, {}, None
        self.exports = []  # Pairs of a definition and the path of a `pub use` of it.
        self.root = self.item(data["root"])
        self.walk(self.root, name)
        for id, paths in self.items.items():
            is_former = lambda path: any(path.startswith(f"{it}::") for it in self.former)
            paths.sort(key=lambda path: (is_former(path), not path.endswith("::" + self.item(id)["name"]), path.count(":"), path))
            Crate.public.setdefault(self.defined(id), paths[0])

    former = set()  # Deprecated modules.

    def item(self, id):
        return self.index.get(str(id))

    def defined(self, id):
        entry = self.paths[str(id)]
        return (entry["kind"], *entry["path"])

    def names_in(self, module, is_visible=is_public):
        for item in filter(is_visible, map(self.item, module["inner"]["module"]["items"])):
            kind, inner = split(item["inner"])
            if kind == "use" and inner["is_glob"]:
                yield from self.names_in(self.item(inner["id"]), is_visible)
            elif kind == "use":
                yield inner["name"], self.item(inner["id"])
            elif kind != "impl":
                yield item["name"], item if kind != "extern_crate" else None

    def walk(self, module, path):
        if module["deprecation"]:
            self.former.add(path)
        names = [it for it in self.names_in(module) if it[0] != "_"]
        self.modules[path] = sorted({name for name, _ in names})
        for item in filter(is_public, map(self.item, module["inner"]["module"]["items"])):
            use = item["inner"].get("use")
            if use and not use["is_glob"] and str(use["id"]) in self.paths:
                self.exports.append((self.defined(use["id"]), f"{path}::{use['name']}"))
        for name, item in names:
            if item and item["crate_id"] == 0 and "module" in item["inner"]:
                self.walk(item, f"{path}::{name}")
            elif item and item["crate_id"] == 0:
                self.items.setdefault(item["id"], []).append(f"{path}::{name}")

    def present(self, path):
        """The path that this script now writes for one that it wrote for an earlier release, which may be hidden by now."""
        item, rest = self.root, path.split("::")[1:]
        while item and rest and "module" in item["inner"]:
            item = dict(self.names_in(item, lambda it: it["visibility"] == "public")).get(rest.pop(0))
        return "::".join([self.items[item["id"]][0], *rest]) if item and item["id"] in self.items else path

    def adopt(self, other):
        """Adds the items of hidden modules that another crate exports, such as `quorate_std::Guarantee`."""
        ids = {self.defined(id): int(id) for id, it in self.paths.items() if it["crate_id"] == 0 and it["kind"] != "module"}
        for defined, path in sorted(other.exports, key=lambda it: (it[1].count(":"), it[1])):
            if defined in ids and defined not in Crate.public:
                Crate.public[defined] = path
                self.items[ids[defined]] = [path]

    # Types, as Rust's text.

    def path_of(self, id):
        if str(id) not in self.paths:
            raise Unnameable(id)
        _, crate, *modules, name = defined = self.defined(id)
        if crate in CRATES:
            if defined not in Crate.public:
                raise Unnameable("::".join(defined[1:]))
            return Crate.public[defined]
        path = FOREIGN.get(crate, crate)
        if path in ("std", "tokio"):
            path += "::" + modules.pop(0)
        elif path not in ("serde", "embedded_storage"):
            raise Unnameable("::".join(defined[1:]))
        if modules and (modules[0] in NESTED.get(path, []) or path == "embedded_storage"):
            path += "::" + modules[0]
        return f"{path}::{name}"

    def path(self, path):
        return self.path_of(path["id"]) + self.arguments(path["args"])

    def arguments(self, arguments):
        kind, it = split(arguments or "none")
        if kind == "parenthesized":
            return f"({', '.join(map(self.type, it['inputs']))})" + self.result(it["output"])
        if kind != "angle_bracketed":
            return ""
        parts = []
        for what, value in map(split, it["args"]):
            parts.append(self.type(value) if what == "type" else self.constant(value["expr"]) if what == "const" else value or "_")
        for constraint in it["constraints"]:
            how, value = split(constraint["binding"])
            bound = f" = {self.type(value['type'])}" if how == "equality" else f": {self.bounds(value)}"
            parts.append(constraint["name"] + self.arguments(constraint["args"]) + bound)
        return f"<{', '.join(parts)}>" if parts else ""

    def constant(self, text):
        """A length or a constant argument. One that names a constant is left to the compiler, where it can infer it."""
        if text.isdigit() or text in self.constants:
            return text
        if not self.infers:
            raise Unnameable(text)
        return "_"

    constants, infers = (), False

    def result(self, type):
        return f" -> {self.type(type)}" if type else ""

    def binder(self, parameters):
        return f"for<{', '.join(it['name'] for it in parameters)}> " if parameters else ""

    def bounds(self, bounds):
        parts = []
        for kind, it in map(split, bounds):
            if kind == "trait_bound":
                parts.append(self.binder(it["generic_params"]) + "?" * (it["modifier"] == "maybe") + self.path(it["trait"]))
            elif kind == "outlives":
                parts.append(it)
        return " + ".join(parts)

    def type(self, type):
        kind, it = split(type)
        if kind == "resolved_path":
            return self.path(it)
        if kind == "generic":
            return self.own if it == "Self" else it
        if kind == "primitive":
            return "!" if it == "never" else it
        if kind == "tuple":
            return f"({', '.join(map(self.type, it))}{',' * (len(it) == 1)})"
        if kind == "slice":
            return f"[{self.type(it)}]"
        if kind == "array":
            return f"[{self.type(it['type'])}; {self.constant(it['len'])}]"
        if kind == "borrowed_ref":
            inner = self.type(it["type"])
            inner = f"({inner})" if inner.startswith(("dyn ", "impl ")) and " + " in inner else inner
            return f"&{it['lifetime'] + ' ' if it['lifetime'] else ''}{'mut ' * it['is_mutable']}{inner}"
        if kind == "impl_trait":
            return "_" if self.infers else f"impl {self.bounds(it)}"
        if kind == "dyn_trait":
            parts = [self.binder(part["generic_params"]) + self.path(part["trait"]) for part in it["traits"]]
            return "dyn " + " + ".join(parts + [it["lifetime"]] * bool(it["lifetime"]))
        if kind == "function_pointer":
            inputs = ", ".join(self.type(type) for _, type in it["sig"]["inputs"])
            return f"{self.binder(it['generic_params'])}fn({inputs}){self.result(it['sig']['output'])}"
        if kind == "qualified_path":
            base, name, trait = self.type(it["self_type"]), it["name"] + self.arguments(it["args"]), it["trait"]
            if trait and (trait["path"] or not base.isidentifier()):
                return f"<{base} as {self.path(trait)}>::{name}"
            return f"{base}::{name}"
        raise Unnameable(kind)

    def inferred(self, type):
        """A type inside a function, where `_` may stand for what has no name."""
        self.infers = True
        try:
            return self.type(type)
        except Unnameable:
            return "_"
        finally:
            self.infers = False

    def generics(self, *scopes, first=(), also=()):
        """The parameters of these scopes in angle brackets, and their `where` clause."""
        lifetimes, others, clauses = [], list(first), list(also)
        self.constants = [it["name"] for scope in scopes for it in scope["params"] if "const" in it["kind"]]
        for scope in scopes:
            for parameter in scope["params"]:
                name, (kind, it) = parameter["name"], split(parameter["kind"])
                if kind == "lifetime":
                    lifetimes.append(name + (": " + " + ".join(it["outlives"]) if it["outlives"] else ""))
                elif kind == "const":
                    others.append(f"const {name}: {self.type(it['type'])}")
                elif not it["is_synthetic"]:
                    others.append(name + (f": {self.bounds(it['bounds'])}" if it["bounds"] else ""))
            for kind, it in map(split, scope["where_predicates"]):
                if kind == "bound_predicate":
                    clauses.append(f"{self.binder(it['generic_params'])}{self.type(it['type'])}: {self.bounds(it['bounds'])}")
                else:
                    clauses.append(f"{it['lifetime']}: {' + '.join(it['outlives'])}")
        all = lifetimes + others
        return f"<{', '.join(all)}>" if all else "", f" where {', '.join(clauses)}" if clauses else ""

    def passed(self, generics, lifetimes=True):
        is_passed = lambda it: lifetimes if "lifetime" in it["kind"] else not it["kind"].get("type", {}).get("is_synthetic")
        names = [it["name"] for it in generics["params"] if is_passed(it)]
        return f"<{', '.join(names)}>" if names else ""

    # The lines. Each function returns what follows `fn NAME`.

    def call(self, path, function, *scopes, **more):
        parameters, clause = self.generics(*scopes, function["generics"], **more)
        inputs, names = [], []
        for at, (_, type) in enumerate(function["sig"]["inputs"]):
            try:
                inputs.append(f"_{at}: {self.type(type)}")
                names.append(f"_{at}")
            except Unnameable:
                if "impl_trait" in type:
                    closure = type["impl_trait"][0]["trait_bound"]["trait"]["args"]["parenthesized"]
                    names.append(f"|{', '.join('_' for _ in closure['inputs'])}| loop {{}}")
                else:
                    names.append("std::iter::empty().next().unwrap()")
        passed = self.passed(function["generics"], lifetimes=False)
        call = f"{path}{'::' * bool(passed)}{passed}({', '.join(names)})"
        output = function["sig"]["output"]
        result = self.inferred(output) if output else "()"
        body = f"let _it: {result} = {call}{'.await' * function['header']['is_async']};" if result != "!" else f"{call};"
        body = f"let _ = async move {{ {body} }};" if function["header"]["is_async"] else body
        # A constant function must stay one. It forgets its result, because it could not drop it.
        is_const = function["header"]["is_const"] and len(inputs) == len(names)
        body = f"std::mem::forget::<{result}>({call});" if is_const else body
        # A result such as `Input<'static, C>` implies a bound, which a parameter of that type brings here.
        inputs += [f"_: &{result}"] * ("<'static, " in result)
        return "const " * is_const, f"{parameters}({', '.join(inputs)}){clause} {{ {body} }}"

    def value(self, path, type, *scopes, **more):
        parameters, clause = self.generics(*scopes, **more)
        return "", f"{parameters}(){clause} {{ let _: &{self.inferred(type)} = &{path}; }}"

    def pattern(self, path, item, shape, is_visible):
        """`PATTERN => { the types of the fields }`."""
        kind, it = split(shape)
        ids = it if kind == "tuple" else it["fields"] if it else []
        fields = [field for field in map(self.item, ids) if field and is_visible(field)]
        rest = [".."] * (is_closed(item) or len(fields) < len(ids))
        names = [f"{field['name']}: _{at}" for at, field in enumerate(fields)]
        types = "".join(f"let _: &{self.inferred(field['inner']['struct_field'])} = _{at}; " for at, field in enumerate(fields))
        if not rest and kind == "tuple":
            return f"{path}({', '.join(f'_{at}' for at in range(len(fields)))}) => {{ {types}}}"
        if not rest and not it:
            return f"&{path} => {{}}"
        return f"{path} {{ {', '.join(names + rest)} }} => {{ {types}}}"

    def shape(self, path, item, kind, inner):
        parameters, clause = self.generics(inner["generics"])
        self.own = path + self.passed(inner["generics"])
        if kind == "struct":
            arms = [self.pattern(path, item, inner["kind"], is_public)]
        else:
            variants = list(map(self.item, inner["variants"]))
            visible = [it for it in variants if not is_hidden(it)]
            is_shown = lambda field: not is_hidden(field)
            arms = [self.pattern(f"{path}::{it['name']}", it, it["inner"]["variant"]["kind"], is_shown) for it in visible]
            arms += ["_ => {}"] * (is_closed(item) or len(visible) < len(variants))
        arms = f" {' '.join(arms)} " if arms else ""
        return "", f"{parameters}(it: &{self.own}){clause} {{ match {'it' if arms else '*it'} {{{arms}}} }}"

    def implemented(self, blocks):
        """For each set of bounds, the traits that a type has under them."""
        traits = {}
        for block in blocks:
            name = block["trait"]["path"].split("::")[-1]
            # Rustdoc's bounds for the automatic traits of generic types are not always enough for the compiler.
            is_skipped = block["is_synthetic"] and (name not in AUTOMATIC or block["generics"]["params"])
            if not (name in UNNAMED or block["is_negative"] or block["blanket_impl"] or is_skipped):
                try:
                    scope = self.generics(block["generics"])
                    self.own = self.type(block["for"])
                    trait = self.path(block["trait"])
                except Unnameable:
                    continue
                traits.setdefault((*scope, self.own), []).append((trait, block))
        for (parameters, clause, type), found in traits.items():
            plain = " + ".join(sorted(trait for trait, _ in found if "<" not in trait))
            body = f"fn is<It: ?Sized + {plain}>() {{}} is::<{type}>(); " * bool(plain)
            for trait, block in found:
                for member in map(self.item, block["items"]):
                    kind, it = split(member["inner"])
                    name = f"<{type} as {trait}>::{member['name']}"
                    if kind == "assoc_type" and not it["generics"]["params"]:
                        self.own = type
                        self.generics(block["generics"])
                        body += f"let _: PhantomData<{self.inferred(it['type'])}> = PhantomData::<{name}>; "
                    elif kind == "function" and "<" in trait and not it["generics"]["params"]:
                        body += f"let _ = {name}; "
            if body:
                yield lambda: ("", f"{parameters}(_: &{type}){clause} {{ {body}}}")

    def members(self, block):
        for member in filter(is_public, map(self.item, block["items"])):
            def line():
                self.generics(block["generics"])
                self.own = self.type(block["for"])
                (kind, it), path = split(member["inner"]), f"<{self.own}>::{member['name']}"
                if kind == "function":
                    return self.call(path, it, block["generics"])
                return self.value(path, it["type"], block["generics"])

            yield member["name"], line

    def trait_item(self, trait, inner, member):
        self.own = "It"
        kind, it = split(member["inner"])
        path = f"<It as {trait}>::{member['name']}"
        scope = {"first": [f"It: {trait}"]}
        if kind == "function":
            return self.call(path, it, inner["generics"], **scope)
        if kind == "assoc_const":
            return self.value(path, it["type"], inner["generics"], **scope)
        parameters, clause = self.generics(inner["generics"], it["generics"], **scope)
        path += self.passed(it["generics"])
        bounds = self.bounds(it["bounds"])
        if bounds and "<" not in bounds:
            return "", f"{parameters}(){clause} {{ fn is<It: {bounds}>() {{}} is::<{path}>(); }}"
        return "", f"{parameters}(){clause} {{ let _ = PhantomData::<{path}>; }}"

    def implementation(self, trait, inner):
        """A type of the user's own that has only the required items. It takes its types from another implementation."""
        self.own = "Self"
        supertraits = [f"Self: {self.bounds(inner['bounds'])}"] if inner["bounds"] else []
        parameters, clause = self.generics(inner["generics"], first=[f"It: {trait}"], also=supertraits)
        body = ""
        for member in map(self.item, inner["items"]):
            (kind, it), name = split(member["inner"]), member["name"]
            if kind == "assoc_type" and not it["type"]:
                own, where = self.generics(it["generics"])
                body += f"type {name}{own} = <It as {trait}>::{name}{self.passed(it['generics'])}{where}; "
            elif kind == "assoc_const" and not it["value"]:
                body += f"const {name}: {self.type(it['type'])} = <It as {trait}>::{name}; "
            elif kind == "function" and not it["has_body"]:
                own, where = self.generics(it["generics"])
                inputs = ", ".join(f"{'self' if who == 'self' else '_'}: {self.type(type)}" for who, type in it["sig"]["inputs"])
                result = self.result(it["sig"]["output"])
                value = "std::iter::empty()" if result.startswith(" -> impl std::iter::Iterator") else "loop {}"
                body += f"{'async ' * it['header']['is_async']}fn {name}{own}({inputs}){result}{where} {{ {value} }} "
        return "", f"() {{ struct Own<It>(It); impl{parameters} {trait} for Own<It>{clause} {{ {body}}} }}"

    def alias(self, path, inner):
        return "", f"(it: &{path}) {{ let _: &{self.inferred(inner['type'])} = it; }}"

    def lines_of(self, path, item):
        """Pairs of a name and a function that makes its line."""
        kind, inner = split(item["inner"])
        if kind in ("struct", "enum"):
            yield "", lambda: self.shape(path, item, kind, inner)
            blocks = [self.item(id)["inner"]["impl"] for id in inner["impls"]]
            for block in blocks:
                if not block["trait"]:
                    yield from self.members(block)
            for line in self.implemented([block for block in blocks if block["trait"]]):
                yield "traits", line
        elif kind == "trait":
            trait = path + self.passed(inner["generics"])
            for member in map(self.item, inner["items"]):
                yield member["name"], lambda: self.trait_item(trait, inner, member)
            blocks = [self.item(id)["inner"]["impl"] for id in inner["implementations"]]
            # Nobody can implement a trait that all suitable types have already.
            if not any("generic" in block["for"] or block["blanket_impl"] for block in blocks):
                yield "required", lambda: self.implementation(trait, inner)
            is_ours = lambda type: "resolved_path" in type and type["resolved_path"]["id"] in self.items
            for line in self.implemented([block for block in blocks if not is_ours(block["for"])]):
                yield "implemented", line
        elif kind == "function":
            yield "", lambda: self.call(path, inner)
        elif kind in ("constant", "static"):
            yield "", lambda: self.value(path, inner["type"])
        # A generic alias does not state the bounds that it needs, so only its path is held.
        elif kind == "type_alias" and not inner["generics"]["params"]:
            yield "", lambda: self.alias(path, inner)

    def checks(self):
        """Pairs of what stands before and after `fn NAME`."""
        for id, paths in sorted(self.items.items(), key=lambda it: it[1][0]):
            for name, line in self.lines_of(paths[0], self.item(id)):
                try:
                    yield line()
                except Unnameable as what:
                    print(f"left out: {paths[0]} {name}: {what} has no public name")


HEAD = "//! Every public name of every release. Generated by `tools/names.py`.\n\nuse std::marker::PhantomData;\n\n"


def main(api, file):
    crates = {name: Crate(name, Path(api) / f"{name}.json") for name in CRATES}
    for crate, other in itertools.permutations(crates.values(), 2):
        crate.adopt(other)
    text = Path(file).read_text()

    modules = {path: set(names.split(", ")) for path, names in re.findall(r"^const _: .* use ([\w:]+)::\{(.*?)\}", text, re.MULTILINE)}
    for crate in crates.values():
        for path, names in crate.modules.items():
            modules.setdefault(path, set()).update(name for name in names if f"{path}::{name}" not in DISABLED)

    checks = re.findall(r"^(const |)fn _\d+(.*)", text, re.MULTILINE)
    # A check that differs only in the paths of its items is held already.
    present = functools.cache(lambda path: crates[path.split("::")[0]].present(path))
    held = {(qualifier, re.sub(r"\bquorate\w*(::\w+)+", lambda it: present(it[0]), rest)) for qualifier, rest in checks}
    held.update(checks)
    new = [it for crate in crates.values() for it in crate.checks() if it not in held]

    lines = [f"const _: () = {{ use {path}::{{{', '.join(sorted(names))}}}; }};" for path, names in sorted(modules.items()) if names]
    lines += [f"{qualifier}fn _{number}{rest}" for number, (qualifier, rest) in enumerate(checks + new, 1)]
    Path(file).write_text(HEAD + "\n".join(lines) + "\n")
    print(f"{sum(map(len, modules.values()))} paths, {len(checks)} earlier checks and {len(new)} new ones")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
