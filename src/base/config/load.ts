// SPDX-License-Identifier: Apache-2.0
// Builds the configuration from layers: defaults, file, runtime overrides, environment, command line. Later layers win. Errors from
// all layers are reported together.

import type { Compatibility } from '../compatibility/compatibility.ts'
import { isBrokerOnly } from '../node-kind.ts'
import { hasReference, referencesIn } from '../secret/reference.ts'
import { type AddedKey, addedKeysIn } from './added-keys.ts'
import { hasConfiguredLogins } from './authentication.ts'
import { checkLists, checkRelations } from './check/check.ts'
import { exposingKeys } from './check/listener-check.ts'
import { checkAclDefault } from './check/security-check.ts'
import { type ConfigError, type Conflict, formatSource, type Source, showShape, showValue } from './config-error.ts'
import { environmentName, isConfiguration, pathOfVariable } from './environment.ts'
import { readJoinToken } from './join-token.ts'
import { HIDDEN, type Key, type Section, type Tables } from './key.ts'
import { LISTENER_SECTIONS } from './listener.ts'
import { isTable, type Row, readTables, type SourceOf } from './read-tables.ts'
import { removalOf } from './removed-keys.ts'
import { resolveSecrets, type SecretSources } from './resolve-secrets.ts'
import type { RuntimeValues } from './runtime-keys.ts'
import { isSame } from './same-value.ts'
import { buildConfig, type Config, keysOf, rowPath, SCHEMA, type SchemaKey, snakeCase, tablesOf } from './schema.ts'
import { type Setting, sourceInTable } from './setting.ts'
import { nearest } from './text/nearest.ts'
import { canonicalName, unquoted } from './text/normalize.ts'
import { withHome } from './text/path-and-host.ts'
import { type TableLines, tomlLines } from './text/toml-lines.ts'

export interface ConfigFile {
  /** The path as the user gave it. */
  readonly name: string
  readonly text: string
  /** The parsed TOML. */
  readonly table: Readonly<Record<string, unknown>>
}

export interface ConfigLayers extends SecretSources {
  /** Replaces defaults of the schema, by path. */
  readonly defaults?: Readonly<Record<string, string>>
  /** The variables that set keys, if not `environment`. */
  readonly overrides?: SecretSources['environment']
  readonly file?: ConfigFile | undefined
  readonly runtime?: RuntimeValues | undefined
  /** 'section.key=value', in the order of the command line. */
  readonly settings?: readonly string[]
}

/** Settings by path. A list of tables is a single entry, since it may be long. */
export type Settings = ReadonlyMap<string, Setting>

export interface LoadedConfig {
  readonly config: Config
  readonly settings: Settings
}

export type LoadOutcome =
  | ({ readonly kind: 'loaded' } & LoadedConfig)
  | { readonly kind: 'refused'; readonly problems: readonly ConfigError[] }

export function loadConfig(layers: ConfigLayers): LoadOutcome {
  const loader = new Loader(layers.environment?.['HOME'])
  loader.readDefaults(layers.defaults ?? {})
  if (layers.file !== undefined) loader.readFile(layers.file)
  if (layers.runtime !== undefined) loader.readRuntime(layers.runtime, true)
  const references = [layers.file?.text ?? '', ...(layers.settings ?? [])].flatMap(referencesIn)
  loader.readEnvironment(layers.overrides ?? layers.environment ?? {}, new Set(references.map(({ name }) => name)))
  loader.readArguments(layers.settings ?? [])
  return loader.finish(layers)
}

/** Validates each new runtime override in isolation. Throws conflict if it is valid, but has to wait for the upgrade to be finalized. */
export function validateRuntimeValues(runtime: RuntimeValues, compatibility: Pick<Compatibility, 'require'>): readonly ConfigError[] {
  const loader = new Loader(undefined)
  loader.readRuntime(runtime, false)
  if (loader.problems.length === 0)
    for (const { path, feature } of loader.addedKeys) compatibility.require(feature, `a runtime override of ${path}`)
  return loader.problems
}

/** Derives dependent defaults, builds the configuration and runs the cross-key checks. Lists must have passed `checkLists`. */
export function finalizeConfig(settings: Map<string, Setting>, check = checkRelations): LoadOutcome {
  derive(settings)
  const config = buildConfig((path) => settings.get(path)?.value)
  const isSet = (path: string): boolean => settings.get(path)?.source.kind !== 'default'
  const problems = check(config, isSet).map((conflict) => errorOf(settings, conflict))
  return problems.length > 0 ? { kind: 'refused', problems } : { kind: 'loaded', config, settings }
}

/**
 * The keys that expose a listener although the configuration does not say who may connect. They are errors only if the cluster does not
 * say so either, which the loader cannot know. `reason` continues the message.
 */
export function exposureErrors({ config, settings }: LoadedConfig, reason: string): readonly ConfigError[] {
  if (settings.get('security.allow_anonymous')?.source.kind !== 'default' || hasConfiguredLogins(config)) return []
  return exposingKeys(config).map(({ path, expected }) => errorOf(settings, { path, expected: `${expected}, ${reason}` }))
}

/** `isSet` says whether security.acl_default counts as set; by default, in any layer. */
export const aclDefaultErrors = (
  { config, settings }: LoadedConfig,
  isSet = settings.get('security.acl_default')?.source.kind !== 'default',
): readonly ConfigError[] => checkAclDefault(config, isSet).map((conflict) => ({ ...errorOf(settings, conflict), value: undefined }))

function errorOf(settings: Settings, { path, expected }: Conflict): ConfigError {
  const { value, source } = settingAt(settings, path)
  const others = (expected.match(/[a-z_]+(\.[a-z0-9_]+)+/g) ?? []).flatMap((other) => {
    const given = settings.get(other)?.source
    return other !== path && given !== undefined && isOverride(given) ? ` (${other}: ${formatSource(given)})` : []
  })
  return { path, value: shownAt(path, value), expected: expected + [...new Set(others)].join(''), nearest: undefined, source }
}

/** A value that an operator would look for in the file in vain. */
const isOverride = ({ kind }: Source): boolean => kind === 'runtime' || kind === 'environment'

/** Formats a value for an error message, masking secrets. Undefined for an omitted key. */
function shownAt(path: string, value: unknown): string | undefined {
  if (value === undefined) return undefined
  const [, list = '', name] = /^([^[]*)\[\d+\]\.(.*)$/.exec(path) ?? []
  const column = Object.entries(LISTS.get(list)?.columns ?? {}).find(([key]) => snakeCase(key) === name)?.[1]
  return (KEYS_BY_PATH.get(path)?.key ?? column)?.format(value) ?? showValue(value)
}

/** `path` may name a key, a list, a table ('topic[0]') or a key in a table. */
function settingAt(settings: Settings, path: string): Setting {
  const [, list = path, place, name] = /^([^[]*)\[(\d+)\](?:\.(.*))?$/.exec(path) ?? []
  const setting = settings.get(list) ?? { value: undefined, source: DEFAULT }
  if (place === undefined) return setting
  const index = Number(place)
  const row = (setting.value as readonly Row[])[index]
  const column = Object.keys(row ?? {}).find((key) => snakeCase(key) === name)
  return { value: name === undefined ? row : row?.[column ?? ''], source: sourceInTable(setting, index, name) }
}

/** Defaults that follow from other keys. */
function derive(settings: Map<string, Setting>): void {
  deriveMembers(settings)
  for (const section of LISTENER_SECTIONS) deriveBind(settings, section)
  deriveAnonymous(settings)
}

/** A section's bind address defaults to mqtt.bind, so one key exposes all protocols, as in the container image. */
function deriveBind(settings: Map<string, Setting>, section: string): void {
  const bind = settings.get(`${section}.bind`)
  const tables = (settings.get(`${section}.listener`)?.value ?? []) as readonly Row[]
  const isOn = tables.length > 0 || [`${section}.port`, `${section}.tls_port`].some((path) => settings.get(path)?.value !== 0)
  if (isOn && bind?.source.kind === 'default') settings.set(`${section}.bind`, { ...bind, value: settings.get('mqtt.bind')?.value })
}

/** A join token supplies the defaults of meta_addrs and join. */
function deriveMembers(settings: Map<string, Setting>): void {
  const token = readJoinToken(String(settings.get('cluster.join_token')?.value ?? ''))
  if (token === undefined) return
  const source = { kind: 'stored', name: 'cluster.join_token' } as const
  const set = (path: string, value: unknown): void => {
    if (settings.get(path)?.source.kind === 'default') settings.set(path, { value, source })
  }
  set('meta_addrs', token.members)
  set('join', !isBrokerOnly((settings.get('roles')?.value ?? []) as readonly string[]))
}

/** Anonymous access requires an explicit setting once users are configured, or other machines can reach a listener. */
function deriveAnonymous(settings: Map<string, Setting>): void {
  const anonymous = settings.get('security.allow_anonymous')
  if (anonymous?.source.kind !== 'default') return
  const config = buildConfig((path) => settings.get(path)?.value)
  settings.set('security.allow_anonymous', { ...anonymous, value: !hasConfiguredLogins(config) && exposingKeys(config).length === 0 })
}

const KEYS: readonly SchemaKey[] = keysOf(SCHEMA)
const KEYS_BY_PATH: ReadonlyMap<string, SchemaKey> = new Map(KEYS.map((place) => [place.path, place]))
const LISTS: ReadonlyMap<string, Tables> = new Map(tablesOf(SCHEMA).map(({ path, tables }) => [path, tables]))
const PATHS: readonly string[] = [...KEYS_BY_PATH.keys(), ...LISTS.keys()]
const DEFAULT: Source = { kind: 'default' }

/** 'mqtt.maxQos' and 'MQTT.max-qos' are 'mqtt.max_qos'. */
const PATHS_BY_SPELLING: ReadonlyMap<string, string> = new Map(PATHS.map((path) => [canonicalName(path), path]))

const checkAll: typeof checkRelations = (config, isSet) => [...checkRelations(config, isSet), ...checkLists(config)]

class Loader {
  readonly #settings = new Map<string, Setting>([
    ...KEYS.map(({ path, key }): [string, Setting] => [path, { value: key.default, source: DEFAULT }]),
    ...[...LISTS.keys()].map((path): [string, Setting] => [path, { value: Object.freeze([]), source: DEFAULT }]),
  ])
  readonly problems: ConfigError[] = []
  readonly #home: string | undefined
  /** The paths that the file, the environment or an argument sets. */
  readonly #local = new Set<string>()

  constructor(home: string | undefined) {
    this.#home = home
  }

  readDefaults(defaults: Readonly<Record<string, string>>): void {
    for (const [path, text] of Object.entries(defaults)) this.#setText(path, text, DEFAULT)
  }

  readFile(file: ConfigFile): void {
    const lines = tomlLines(file.text)
    const visit = (section: Section, table: Readonly<Record<string, unknown>>, above: PathPrefix, lineAbove: number | undefined): void => {
      const entries = new Map(
        Object.entries(section.entries).map(([name, entry]) => [canonicalName(name), { name: snakeCase(name), entry }]),
      )
      for (const [name, value] of Object.entries(table)) {
        const known = entries.get(canonicalName(name))
        const [path, written] = [above.path + (known?.name ?? name), above.written + name]
        const line = lines.paths.get(written) ?? lineAbove
        const source = { kind: 'file', file: file.name, line } as const
        if (known === undefined) this.#refuseUnknown(path, source)
        else if ('entries' in known.entry) {
          if (isTable(value)) visit(known.entry, value, { path: `${path}.`, written: `${written}.` }, line)
          else this.#refuse(path, showShape(value), `a section, [${path}]`, source)
        } else if (this.#settings.get(path)?.source.kind === 'file') this.#refuseSecond(path, source)
        else if ('columns' in known.entry) {
          const tables = lines.tables.get(written)
          const sourceOf: SourceOf = (index, key) => {
            if (index === undefined) return source
            // A subsection parses as a key of its table, but has its own header line.
            const header = lines.paths.get(`${rowPath(written, index)}.${key}`)
            return header === undefined ? sourceInTable({ value, source, lines: tables }, index, key) : { ...source, line: header }
          }
          this.#setTables(path, known.entry, value, sourceOf, tables)
        } else this.#set(path, known.entry.parse(this.#withHome(known.entry, value)), value, source)
      }
    }
    visit(SCHEMA, file.table, { path: '', written: '' }, undefined)
    this.problems.sort((a, b) => lineOf(a) - lineOf(b))
  }

  get addedKeys(): readonly AddedKey[] {
    return addedKeysIn(this.#settings)
  }

  /** A stored override may have been written by a release that had other keys. */
  readRuntime({ version, values }: RuntimeValues, isStored: boolean): void {
    const first = this.problems.length
    for (const [path, text] of Object.entries(values)) this.#setText(path, text, { kind: 'runtime', version })
    if (isStored) this.problems.push(...this.problems.splice(first).filter(({ path }) => removalOf(path) === undefined))
  }

  /** `referenced`: variables that hold secrets, and so may begin with ROBUSTMQ_ without naming a key. */
  readEnvironment(environment: Readonly<Record<string, string | undefined>>, referenced: ReadonlySet<string>): void {
    for (const variable of Object.keys(environment).sort()) {
      const text = environment[variable]
      if (text === undefined || !isConfiguration(variable, text)) continue
      const path = pathOfVariable(variable)
      if (referenced.has(variable) && !PATHS_BY_SPELLING.has(canonicalName(path))) continue
      this.#setText(path, text, { kind: 'environment', variable })
    }
  }

  readArguments(settings: readonly string[]): void {
    const source: Source = { kind: 'argument' }
    for (const setting of settings) {
      const equals = setting.indexOf('=')
      // What follows the first word may be a secret.
      if (equals === -1) this.#refuse(/^[\w.-]*/.exec(setting)?.[0] ?? '', '""', 'section.key=value', source)
      else this.#setText(setting.slice(0, equals).trim(), setting.slice(equals + 1), source)
    }
  }

  finish(sources: SecretSources): LoadOutcome {
    const problems = [...this.problems, ...resolveSecrets(this.#settings, sources)]
    const outcome: LoadOutcome = problems.length > 0 ? { kind: 'refused', problems } : finalizeConfig(this.#settings, checkAll)
    // A node starts by loading its configuration without the runtime overrides, so those neither satisfy nor fail this check.
    if (outcome.kind === 'refused' || this.#settings.get('security.acl')?.source.kind === 'runtime') return outcome
    const undecided = aclDefaultErrors(outcome, this.#local.has('security.acl_default'))
    return undecided.length > 0 ? { kind: 'refused', problems: undecided } : outcome
  }

  #setTables(path: string, tables: Tables, value: unknown, sourceOf: SourceOf, lines?: TableLines): void {
    const { rows, problems } = readTables(path, tables, value, sourceOf, this.#home)
    for (const problem of problems) this.problems.push(problem)
    this.#put(path, { value: rows, source: sourceOf(), lines })
  }

  /** Sets a key from its string form. */
  #setText(written: string, text: string, source: Source): void {
    const path = PATHS_BY_SPELLING.get(canonicalName(written))
    const key = KEYS_BY_PATH.get(path ?? '')?.key
    const list = LISTS.get(path ?? '')
    // Quotes around a secret are part of it.
    const value = key?.secret?.isPublicUrl === false && !hasReference(text) ? text.trim() : unquoted(text)
    if (path !== undefined && list !== undefined) this.#setJson(path, list, text, source)
    else if (path === undefined || key === undefined) this.#refuseUnknown(written, source)
    // Otherwise the admin API could send any variable or file of the machine to a server of the caller's choice.
    else if (source.kind === 'runtime' && key.secret !== undefined && hasReference(value))
      this.#refuse(path, key.format(value), 'no ${env:…} or ${file:…} at run time: set it in the configuration of each node', source)
    else this.#set(path, key.parseText(String(this.#withHome(key, value))), value, source)
  }

  /** A list replaces that of an earlier layer as a whole. */
  #setJson(path: string, tables: Tables, text: string, source: Source): void {
    try {
      this.#setTables(path, tables, JSON.parse(text), () => source)
    } catch {
      this.#refuse(path, showShape(text), jsonHint(path, tables), source)
    }
  }

  readonly #withHome = (key: Pick<Key<unknown>, 'path'>, value: unknown): unknown =>
    key.path === true ? withHome(value, this.#home) : value

  #set(path: string, value: unknown, written: unknown, source: Source): void {
    const key = KEYS_BY_PATH.get(path)?.key
    if (value !== undefined) this.#put(path, { value, source })
    else this.#refuse(path, key?.secret !== undefined ? HIDDEN : showValue(written), key?.explain?.(written) ?? key?.expected, source)
  }

  #put(path: string, setting: Setting): void {
    const below = this.#settings.get(path)
    if (!['default', 'runtime'].includes(setting.source.kind)) this.#local.add(path)
    const hidden = below?.source.kind === 'file' ? { value: below.value, source: below.source } : below?.hidden
    this.#settings.set(path, hidden === undefined || isSame(hidden.value, setting.value) ? setting : { ...setting, hidden })
  }

  #refuse(path: string, value: string, expected: string | undefined, source: Source): void {
    this.problems.push({ path, value, expected, nearest: undefined, source })
  }

  #refuseSecond(path: string, source: Source): void {
    const first = formatSource(this.#settings.get(path)?.source ?? DEFAULT)
    this.problems.push({
      path,
      value: HIDDEN,
      expected: `one value: the key has one in ${first} already, in another spelling`,
      nearest: undefined,
      source,
    })
  }

  #refuseUnknown(path: string, source: Source): void {
    const list = [...LISTS].find(([known]) => path.startsWith(`${known}.`) || path.startsWith(`${known}[`))
    if (list !== undefined && source.kind !== 'file') {
      this.#refuse(path, HIDDEN, `${list[0]} as a whole, ${jsonHint(...list)}`, source)
      return
    }
    const suggestion = nearest(path, PATHS)
    const shown = source.kind === 'environment' && suggestion !== undefined ? environmentName(suggestion) : suggestion
    this.problems.push({ path, value: undefined, expected: undefined, nearest: shown, source })
  }
}

const lineOf = ({ source }: ConfigError): number => (source.kind === 'file' ? (source.line ?? 0) : 0)

/** A section's path prefix, in canonical form and as spelled in the file. */
interface PathPrefix {
  readonly path: string
  readonly written: string
}

const jsonHint = (path: string, { columns }: Tables): string =>
  `a list in JSON, such as [{"${snakeCase(Object.keys(columns)[0] ?? '')}": …}]; or [[${path}]] in the file`
