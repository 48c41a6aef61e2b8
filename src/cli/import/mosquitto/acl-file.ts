// SPDX-License-Identifier: Apache-2.0
// Translates Mosquitto's ACL files into first-match rules.
//
// Mosquitto checks a client's own `topic` lines and then the `pattern` lines, each with the denials first. A user's grant therefore
// overrides a denying pattern. `topic` lines before the first `user` apply to anonymous clients only.
import { hasSpecialPrefix } from '#base/bridge-topic'
import { isValidFilter } from '#base/topic-filter'
import type { Table } from '../../text/toml.ts'
import type { Report } from '../report.ts'
import { userNameProblem } from '../user-name.ts'
import type { Listener } from './listeners.ts'
import { type Directive, directiveOf, type SourceFiles } from './source-files.ts'

/** In evaluation order. */
const ACCESS_TYPES: ReadonlyMap<string, Table> = new Map([
  ['deny', { permission: 'deny', action: 'all' }],
  ['readwrite', { permission: 'allow', action: 'all' }],
  ['read', { permission: 'allow', action: 'subscribe' }],
  ['write', { permission: 'allow', action: 'publish' }],
])
const PLACEHOLDER = /%[cu]/
/** Mosquitto applies no pattern to a client with a wildcard in its name or id. */
const WILDCARD = '[+#]'

interface Entry {
  readonly access: string
  readonly filter: string
}

interface AclFile {
  readonly anonymous: readonly Entry[]
  readonly users: ReadonlyMap<string, readonly Entry[]>
  readonly patterns: readonly Entry[]
}

/** Returns rules for `acl_default = "deny"`. */
export function translateAcls(listeners: readonly Listener[], source: SourceFiles): readonly Table[] {
  const open = listeners.filter(({ isLocked }) => !isLocked)
  return open.flatMap((listener) => {
    const { aclFile, isUserNameId } = listener
    const group = open.filter((other) => other.aclFile === aclFile && other.isUserNameId === isUserNameId)
    if (group[0] !== listener) return []
    const scope = { listeners: group.length === listeners.length ? undefined : group.map(({ name }) => name) }
    if (aclFile === undefined) return [{ ...ACCESS_TYPES.get('readwrite'), ...scope }, ...rulesOf([inAnyGroup({ filter: '#' })], scope)]
    const file = parseAclFile(aclFile, source)
    const patterns = file.patterns.map((entry) => (isUserNameId ? { ...entry, filter: entry.filter.replaceAll('%c', '%u') } : entry))
    const hasUserPattern = patterns.some(({ filter }) => filter.includes('%u'))
    for (const { name, passwordFile, hasCertificateUsers } of group)
      if (passwordFile === undefined && !hasCertificateUsers && (hasUserPattern || file.users.size > 0))
        source.report.warn(
          aclFile,
          `clients of listener ${name} get nothing from user sections and %u, because no password_file verifies their names`,
        )
    const exclusions = [{ user_regex: WILDCARD }, ...(isUserNameId ? [] : [{ client_id_regex: WILDCARD }])]
    return [
      ...rulesOf(withGroups(file.anonymous), { anonymous: true, ...scope }),
      ...[...file.users].flatMap(([name, entries]) => rulesOf(withGroups(entries), { users: [name], ...scope })),
      ...(patterns.length === 0 ? [] : exclusions.map((exclusion) => ({ ...ACCESS_TYPES.get('deny'), ...exclusion, ...scope }))),
      ...rulesOf(withGroups(patterns), scope),
    ]
  })
}

/** Mosquitto lets a reader join any shared subscription, whereas a default of deny admits only the groups that a rule names. */
const inAnyGroup = ({ filter }: Pick<Entry, 'filter'>) => ({ access: 'read', filter: `$share/+/${filter}` })

const withGroups = (entries: readonly Entry[]) => [...entries, ...entries.filter(({ access }) => access.startsWith('read')).map(inAnyGroup)]

const rulesOf = (entries: readonly Pick<Entry, 'access' | 'filter'>[], conditions: Table): readonly Table[] =>
  [...ACCESS_TYPES].flatMap(([type, rule]) => {
    const topics = new Set(entries.filter(({ access }) => access === type).map(({ filter }) => filter))
    const isMultiLevel = type !== 'deny' && [...topics].some((filter) => PLACEHOLDER.test(filter))
    return topics.size === 0 ? [] : [{ ...rule, ...conditions, topics: [...topics], multi_level_placeholders: isMultiLevel || undefined }]
  })

/** An invalid line is an error, as in Mosquitto: it may be a denial, or the start of another user's section. */
function parseAclFile(path: string, source: SourceFiles): AclFile {
  const { report } = source
  const file = { anonymous: [] as Entry[], users: new Map<string, Entry[]>(), patterns: [] as Entry[] }
  let section = file.anonymous
  const lines = source.lines(path)
  if (lines.length === 0) report.warn(path, 'the file has no rules, so its clients can neither publish nor receive')
  for (const directive of lines.map(directiveOf)) {
    const { at, name, value } = directive
    if (value === '' || !['user', 'topic', 'pattern'].includes(name))
      report.error(at, 'expected "user NAME", "topic [ACCESS] FILTER" or "pattern [ACCESS] FILTER"')
    else if (name === 'user') {
      section = file.users.get(value) ?? []
      const problem = userNameProblem(value)
      if (problem === undefined) file.users.set(value, section)
      else report.warn(at, `the section is not imported: ${problem}`)
    } else {
      const entry = withoutReserved(entryOf(directive, report))
      if (entry !== undefined) (name === 'pattern' ? file.patterns : section).push(entry)
    }
  }
  return file
}

/** Mosquitto lets nobody use a topic that merely begins with "$share", or write to one that merely begins with "$SYS". */
function withoutReserved(entry: Entry | undefined): Entry | undefined {
  if (entry === undefined || entry.access === 'deny' || !/^\$(share|SYS)[^/]/.test(entry.filter)) return entry
  return entry.access === 'write' || entry.filter.startsWith('$share') ? undefined : { ...entry, access: 'read' }
}

function entryOf({ at, name, value }: Directive, report: Report): Entry | undefined {
  const words = directiveOf({ at, text: value })
  const [access, filter] = words.value === '' ? ['readwrite', value] : [words.name, words.value]
  if (!ACCESS_TYPES.has(access)) return report.error(at, `expected read, write, readwrite or deny, not '${access}'`)
  if (!isValidFilter(filter)) return report.error(at, `'${filter}' is not a valid topic filter`)
  if (value[access.length] === '\t') return report.error(at, 'Mosquitto takes a tab as part of the topic: write a space')
  const isDenial = access === 'deny'
  if (hasSpecialPrefix(filter) || (!isDenial && /^\$[^/]*%[cu]/.test(filter)))
    return report.warn(at, `nobody gets access to '${filter}', because its first level has a special meaning in RobustMQ`)
  if (name === 'pattern' && !isDenial && /^%[cu]/.test(filter))
    report.warn(at, `a client whose name or id begins with "$" gets no access to '${filter}'`)
  if (name === 'topic' && PLACEHOLDER.test(filter)) {
    const cause = 'Mosquitto takes %u and %c literally in a topic line (did you mean pattern?)'
    if (!isDenial) return report.warn(at, `nobody gets access to '${filter}': ${cause}`)
    const wider = filter
      .split('/')
      .map((level) => (PLACEHOLDER.test(level) ? '+' : level))
      .join('/')
    report.warn(at, `all of '${wider}' is denied: ${cause}`)
    return { access, filter: wider }
  }
  // Here a denial of '#' would include $SYS.
  return { access, filter: isDenial && filter === '#' ? '+/#' : filter }
}
