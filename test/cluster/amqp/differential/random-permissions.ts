// SPDX-License-Identifier: Apache-2.0
// Generates regular expressions, and a definitions file whose users have them as permissions.
import { createHash } from 'node:crypto'
import type { Seeded } from '../../../fuzz/seeded.ts'

export const PASSWORD = 'secret'
export const VHOSTS = ['/', 'shop'] as const

const words = (text: string): readonly string[] => text.trim().split(/\s+/)

/** Queues and exchanges of these names exist in every virtual host. */
export const NAMES = words('a b A ab a.b a.b.c a-1 a/b a+ %u # orders orders.eu orders-eu spring.gen-x celery-12 celery-x größe ê')
/** The topic exchange 'events' and the direct exchange 'direct' may have topic permissions. 'relay' is bound to amq.topic. */
export const EXCHANGES = ['amq.topic', 'events', 'direct', 'relay'] as const

/** As people write them. None depends on the random part of a generated queue name. */
export const COMMON_PATTERNS = words(String.raw`
  .* .* .* ^$ ^orders\. ^orders\..* ^spring\.gen.* ^celery-\d+$ ^(?!amq\.).* ^(amq\.gen.*|amq\.default)$ ^(amq\.topic|mqtt-subscription-.*)$
  ^(amq\.|mqtt-|a) ^(amq\.gen-.*|(?!amq\.|orders).*)$ ^(events|direct|relay|a.*)$ (?i)^ORDERS ^orders(?!\.eu) ^(?!.*größe) ^(a)\1|^orders
`)
const KEY_PATTERNS = words(String.raw`
  .* ^$ ^dev\.{username}\..* ^dev\.{username}\. ^{username}$ {vhost} ^dev\.{client_id}\. ^(?!dev\.).* ^[^.]+$ ^dev\.\*\. ^[^#*]*$ (?<=dev\.)other
`)
const PIECES = words(String.raw`
  a a b b c A \. \. . .* .+ .? - / \+ %u # | |^ ^ $ $ \d \d+ \w \w+ \W \s \S+ \h \v \b \B \A \z \Z \n ê ö orders eu amq\. topic \x61 \x{62} \055
  [ab] [^a] [a-c]+ [\w-.] [.-\w] [^\W\d] []a] [[a] [[:alpha:]]+ [[:^digit:]] [\Qa-\E] \Qa.b\E \Q+ \pL \p{Lu} a{2} b{1,} a{,2} .{03} a*? a++ { } ]
  (a|b) (a|\.)? (?:b|a(\.|/))* (|a) (?<n>a) (?i) (?i:a) (?-i) (?s) (?m) (?x) (?U) (?#a) (?>a|ab) (a)\1 (?<=a) (?<!a) \K (*ANY) ( )
  (?!a) (?!a) (?!a\.|b$) (?=a) (?!.*b) (?=.*\.) (?!(?!a)) ((?!b).)* (a|(?!b)) (?!a)?
`)

export const randomPattern = (random: Seeded): string =>
  random.pick(['^', '^', '^', '', '(?i)^']) +
  [0, ...random.list(3, () => 0)].map(() => random.pick(PIECES)).join('') +
  random.pick(['$', '.*', '', ''])

/** Routing keys and binding keys. */
export const keysOf = (user: string, clientId = 'none'): readonly string[] => [
  ...words(
    `a orders.eu dev.${user}.x dev.${user}.# dev.${user.replace(/\W/, 'X')}.x dev.other.x dev.*.x dev.${clientId}.x ${user} shop.a größe.a $a.b #`,
  ),
]

/** `patterns` are valid in RabbitMQ. */
export function randomDefinitions(random: Seeded, userCount: number, patterns: readonly string[]) {
  const salt = Buffer.alloc(4)
  const password_hash = Buffer.concat([salt, createHash('sha256').update(salt).update(PASSWORD).digest()]).toString('base64')
  const users = Array.from({ length: userCount }, (_, at) => `${random.pick(['user', 'us.er', 'us-er'])}${at}`)
  const pick = (usual: readonly string[]): string => (random.once(20) ? '' : random.pick(random.once(3) ? patterns : usual))
  const permissions = users.flatMap((user) =>
    VHOSTS.filter((vhost) => !random.once(vhost === '/' ? 12 : 2)).map((vhost) => {
      const shared = random.pick([undefined, undefined, '.*', pick(COMMON_PATTERNS)])
      const next = (): string => (shared === undefined || random.once(6) ? pick(COMMON_PATTERNS) : shared)
      return { user, vhost, configure: next(), write: next(), read: next() }
    }),
  )
  const declared = { durable: true, auto_delete: false, arguments: {} }
  const types = [...NAMES.map((name) => [name, 'fanout']), ['events', 'topic'], ['direct', 'direct'], ['relay', 'fanout']]
  return {
    vhosts: VHOSTS.map((name) => ({ name })),
    users: users.map((name) => ({ name, password_hash, hashing_algorithm: 'rabbit_password_hashing_sha256', tags: [] })),
    permissions,
    topic_permissions: permissions.flatMap(({ user, vhost }) =>
      EXCHANGES.filter(() => random.once(2)).map((exchange) => ({
        user,
        vhost,
        exchange,
        write: pick(KEY_PATTERNS),
        read: pick(KEY_PATTERNS),
      })),
    ),
    queues: VHOSTS.flatMap((vhost) => NAMES.map((name) => ({ vhost, name, ...declared, arguments: { 'x-dead-letter-exchange': 'a' } }))),
    exchanges: VHOSTS.flatMap((vhost) =>
      types.map(([name, type]) => ({
        vhost,
        name,
        type,
        internal: false,
        ...declared,
        arguments: name === 'orders' ? { 'alternate-exchange': 'a' } : {},
      })),
    ),
    bindings: VHOSTS.map((vhost) => ({
      vhost,
      source: 'relay',
      destination: 'amq.topic',
      destination_type: 'exchange',
      routing_key: '',
      arguments: {},
    })),
  }
}
