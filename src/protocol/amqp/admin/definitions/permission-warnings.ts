// SPDX-License-Identifier: Apache-2.0
// Names what an imported user could do in RabbitMQ and cannot do here.
import { PATTERN_RULE } from '#base/text/name-pattern'
import { expandVariables, GrantIndex, Grants, type Permission, type PermissionRecord, patternOf, quoted } from '#broker'
import { TOPIC_EXCHANGE, TOPIC_VHOST } from '../../topic/names.ts'
import type { ImportReport } from './report.ts'

const RESOURCE_OPERATIONS: Readonly<Record<Permission, string>> = {
  configure: 'declaring and deleting queues and exchanges',
  write: 'publishing to exchanges and binding queues',
  read: 'consuming from queues and binding to exchanges',
}
const KEY_OPERATIONS = { write: 'publishing with routing keys', read: 'binding and subscribing with keys' } as const

const NAMES_SHOWN_MAX = 10

export class PermissionWarnings {
  readonly #report: ImportReport
  /** The users who may publish in the default virtual host, but not with every key to amq.topic. */
  readonly #limitedPublishers: string[] = []
  readonly #topicUsers: string[] = []

  constructor(report: ImportReport) {
    this.#report = report
  }

  check(record: PermissionRecord): void {
    const { userName, permissions, topicPermissions, isLoopbackOnly } = record
    for (const { vhost, ...patterns } of permissions)
      for (const permission of ['configure', 'write', 'read'] as const) {
        const source = patterns[permission]
        this.#checkPattern(userName, `${permission} '${source}' in vhost '${vhost}'`, source, RESOURCE_OPERATIONS[permission])
      }
    for (const { vhost, exchange, ...patterns } of topicPermissions)
      for (const permission of ['write', 'read'] as const) {
        const subject = `topic permission ${permission} '${patterns[permission]}' on '${exchange}' in vhost '${vhost}'`
        const source = expandVariables(patterns[permission], { username: userName, vhost })
        this.#checkPattern(userName, subject, source, KEY_OPERATIONS[permission])
      }
    if (isLoopbackOnly)
      this.#warn(userName, "the permissions and tags apply only to connections from localhost, which is RabbitMQ's default")
    this.#checkTopicExchange(record)
  }

  /** Reports what concerns many users alike. */
  finish(): void {
    const warn = (users: readonly string[], text: string): void => {
      const more = users.length > NAMES_SHOWN_MAX ? ` and ${users.length - NAMES_SHOWN_MAX} more` : ''
      if (users.length > 0) this.#report.warn(`users ${quoted(users.slice(0, NAMES_SHOWN_MAX))}${more}`, text)
    }
    warn(
      this.#limitedPublishers,
      `a message that reaches ${TOPIC_EXCHANGE} in vhost '/' through a binding, an alternate exchange or dead-lettering is refused, unless its publisher may publish its key to ${TOPIC_EXCHANGE}`,
    )
    warn(this.#topicUsers, "over MQTT, publishing and subscribing to topics that begin with '$' is refused")
  }

  #checkPattern(user: string, subject: string, source: string, operation: string): void {
    const { unsupported, isAsciiOnly, hasInnerEnd } = patternOf(source)
    if (unsupported.length > 0)
      this.#warn(user, `${subject} is narrowed: ${operation} that only ${quoted(unsupported)} matches is refused, because ${PATTERN_RULE}`)
    if (isAsciiOnly)
      this.#warn(user, `${subject} is narrowed: ${operation} that are not ASCII is refused, because it has \\b or a POSIX class`)
    if (hasInnerEnd)
      this.#warn(user, `${subject} is narrowed: ${operation} that end with a line feed is refused, because something follows $`)
  }

  #checkTopicExchange(record: PermissionRecord): void {
    const { userName, permissions, topicPermissions } = record
    const patterns = permissions.find(({ vhost }) => vhost === TOPIC_VHOST)
    if (patterns === undefined) return
    const keys = topicPermissions.find(({ vhost, exchange }) => vhost === TOPIC_VHOST && exchange === TOPIC_EXCHANGE)
    const grants = new Grants(new GrantIndex(record), { userName, clientId: '', address: '127.0.0.1' })
    const [mayWrite, mayRead] = (['write', 'read'] as const).map((permission) => grants.allows(permission, TOPIC_VHOST, TOPIC_EXCHANGE))
    if (mayWrite || mayRead) this.#topicUsers.push(userName)
    if (!isEmpty(patterns.write) && !(mayWrite && patternOf(keys?.write ?? '.*').matchesAll)) this.#limitedPublishers.push(userName)
  }

  #warn(user: string, text: string): void {
    this.#report.warn(`user '${user}'`, text)
  }
}

const isEmpty = (source: string): boolean => source === '' || source === '^$'
