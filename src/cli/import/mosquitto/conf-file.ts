// SPDX-License-Identifier: Apache-2.0
// Parses mosquitto.conf and its includes into scopes: the broker, each listener and each bridge. Translators take the options that they
// understand, and whatever remains is reported, so no line can be lost silently.
import { editDistance } from '#base/config/text/nearest'
import type { Report } from '../report.ts'
import { type Directive, directiveOf, type SourceFiles, wordsOf } from './source-files.ts'

const names = (list: string): readonly string[] => list.trim().split(/\s+/)

/** These belong to a listener under `per_listener_settings true`, and to the broker otherwise. */
const SECURITY_OPTIONS = names('acl_file password_file allow_anonymous plugin')
const LISTENER_OPTIONS = names(`
  bind_interface cafile capath certfile crlfile keyfile listener_allow_anonymous max_connections max_qos max_topic_alias mount_point
  plugin_use protocol psk_hint require_certificate socket_domain tls_engine tls_version use_identity_as_username use_subject_as_username
  use_username_as_clientid`)
const BRIDGE_OPTIONS = names(`
  address topic cleansession local_cleansession keepalive_interval notifications notifications_local_only notification_topic
  remote_clientid remote_password remote_username round_robin start_type try_private`)
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['addresses', 'address'],
  ['auth_plugin', 'plugin'],
  ['clientid', 'remote_clientid'],
  ['maximum_qos', 'max_qos'],
  ['password', 'remote_password'],
  ['username', 'remote_username'],
])
/** Skipping a misspelled form of one of these would remove a restriction. */
const RESTRICTING_OPTIONS = [
  ...SECURITY_OPTIONS,
  ...LISTENER_OPTIONS,
  ...names('listener bind_address include_dir per_listener_settings clientid_prefixes'),
]

export class Scope {
  readonly #report: Report
  readonly #directives: Directive[] = []
  readonly #taken = new Set<string>()

  constructor(report: Report) {
    this.#report = report
  }

  add(directive: Directive): void {
    this.#directives.push(directive)
  }

  all(name: string): readonly Directive[] {
    this.#taken.add(name)
    return this.#directives.filter((directive) => directive.name === name)
  }

  /** For numbers and flags, of which the last line wins. */
  last(name: string): Directive | undefined {
    return this.all(name).at(-1)
  }

  /** For strings, which Mosquitto accepts only once. */
  one(name: string): Directive | undefined {
    const [first, second] = this.all(name)
    if (second !== undefined) this.#report.error(second.at, `${name} is already set at ${first?.at}`)
    return first
  }

  choice(name: string, values: readonly string[]): string | undefined {
    return this.#word(name, (word) => values.includes(word), `one of ${values.join(', ')}`)
  }

  flag(name: string): boolean | undefined {
    const word = this.choice(name, ['true', 'false', '1', '0'])
    return word === undefined ? undefined : word === 'true' || word === '1'
  }

  number(name: string): number | undefined {
    const word = this.#word(name, (text) => /^-?\d{1,15}$/.test(text), 'an integer')
    return word === undefined ? undefined : Number(word)
  }

  /** Warns about the option if it is set, and returns whether it is. */
  warn(name: string, text: string): boolean {
    const directives = this.all(name)
    for (const { at } of directives) this.#report.warn(at, `${name}: ${text}`)
    return directives.length > 0
  }

  /** Reports the lines that no translator has taken. */
  reportRest(reasonFor: (name: string) => string): void {
    for (const { at, name } of this.#directives)
      if (!this.#taken.has(name)) this.#report.warn(at, `${name} is not imported: ${reasonFor(name)}`)
  }

  /** Reports every line, for a listener or bridge that is left out. */
  discard(reason: string): undefined {
    this.#taken.clear()
    this.reportRest(() => reason)
    this.#directives.length = 0
  }

  #word(name: string, isValid: (word: string) => boolean, expected: string): string | undefined {
    const directive = this.last(name)
    if (directive === undefined) return undefined
    const word = wordsOf(directive.value).join(' ')
    return isValid(word) ? word : this.#report.error(directive.at, `${name}: expected ${expected}, not '${word}'`)
  }
}

export interface MosquittoConf {
  readonly broker: Scope
  /** Has `port`, `bind_address`, and the listener options that precede the first `listener` of their file. */
  readonly defaultListener: Scope
  readonly listeners: readonly Scope[]
  readonly bridges: readonly Scope[]
  readonly isPerListener: boolean
}

export function parseConf(source: SourceFiles): MosquittoConf {
  const { report } = source
  const broker = new Scope(report)
  const defaultListener = new Scope(report)
  const listeners: Scope[] = []
  const bridges: Scope[] = []
  let isPerListener = false
  let hasSecurity = false

  const open = (scopes: Scope[]): Scope => {
    const scope = new Scope(report)
    scopes.push(scope)
    return scope
  }

  // As in Mosquitto, the current listener and bridge do not carry over from one file to another.
  const parseFile = (path: string, isMain: boolean): void => {
    let listener = defaultListener
    let bridge: Scope | undefined
    const scopeOf = (name: string): Scope | undefined => {
      if (name === 'listener') listener = open(listeners)
      if (name === 'connection') bridge = open(bridges)
      if (name === 'port' || name === 'bind_address') return defaultListener
      if (name === 'connection' || name.startsWith('bridge_') || BRIDGE_OPTIONS.includes(name)) return bridge
      return name === 'listener' || LISTENER_OPTIONS.includes(name) || (isPerListener && SECURITY_OPTIONS.includes(name))
        ? listener
        : broker
    }
    for (const directive of directivesOf(source, path)) {
      const { at, name } = directive
      if (name === 'include_dir' && isMain) for (const file of source.included(directive)) parseFile(file, false)
      else add(scopeOf(name) ?? report.error(at, `${name} must follow a connection line in the same file`), directive)
    }
  }

  const add = (scope: Scope | undefined, directive: Directive): void => {
    scope?.add(directive)
    const { at, name } = directive
    hasSecurity ||= SECURITY_OPTIONS.includes(name)
    if (name !== 'per_listener_settings' || (broker.flag(name) ?? false) === isPerListener) return
    if (hasSecurity) report.error(at, 'per_listener_settings must precede all other security options')
    isPerListener = !isPerListener
  }

  parseFile(source.mainFile, true)
  return { broker, defaultListener, listeners, bridges, isPerListener }
}

function directivesOf(source: SourceFiles, path: string): readonly Directive[] {
  return source
    .lines(path)
    .map(directiveOf)
    .flatMap(({ at, name: written, value }) => {
      const name = ALIASES.get(written) ?? written
      const problem = syntaxProblem(name, value)
      if (problem === undefined) return [{ at, name, value }]
      source.report.error(at, problem)
      return []
    })
}

function syntaxProblem(name: string, value: string): string | undefined {
  if (!/^[\w.-]+$/.test(name) || value === '' || value.startsWith('= '))
    return 'expected a line of mosquitto.conf: an option, a space and a value'
  if (RESTRICTING_OPTIONS.includes(name)) return undefined
  const meant = RESTRICTING_OPTIONS.find((known) => editDistance(known, name.toLowerCase()) <= 2)
  return meant && `${name} is not an option of Mosquitto: did you mean ${meant}?`
}
