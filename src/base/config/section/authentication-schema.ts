// SPDX-License-Identifier: Apache-2.0
// The keys of [authentication]: who is asked, beside [[security.users]], whether a client is who it says to be.

import { choice, duration, integer, optional, section, tables, text, texts } from '../key.ts'
import { secret } from '../secret-key.ts'
import { FILE } from '../text/place.ts'

/** [[security.users]] and the users that the cluster keeps, in an order of sources. */
export const BUILT_IN_USERS = 'users'

const NAME = {
  pattern: /^[a-z0-9][a-z0-9_-]{0,62}$/,
  expected: 'up to 63 lower-case letters, digits, "-" or "_", the first a letter or digit',
} as const
const WORDS = { pattern: /^[^\0]{1,1024}$/su, expected: '1 to 1024 characters' } as const
const SECRET = { pattern: /^[^\0]{1,4096}$/su, expected: '1 to 4096 characters' } as const
const WEB = { pattern: /^https?:\/\/[^\s/?#@]+([/?][^\s#]*)?$/, expected: 'an address that begins with http:// or https://' } as const

/** What is taken for the optional keys of a source that are left out. */
export const SOURCE_DEFAULTS = Object.freeze({ timeoutMs: 5_000, connections: 4, cacheMs: 0, leewayMs: 30_000 })

export const JWT_ALGORITHMS: readonly string[] = [
  'HS256',
  'HS384',
  'HS512',
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
]
const PLACEHOLDER = /%[uca]/
const QUOTED_PLACEHOLDER = /^[^']*('[^']*'[^']*)*'[^']*%[uca]/

const name = (example: string) => text({ example, ...NAME, text: 'Name of the source, for the order in which they are asked.' })

const timeout = optional(
  duration({
    example: '5s',
    min: '100ms',
    max: '1m',
    text: 'How long an answer may take, from the moment that a client wants it; 5s when left out. Without one the client is refused.',
  }),
)

/** Of every source that is asked about each client. */
const ASKED = {
  timeout,
  connections: optional(
    integer({ example: 4, min: 1, max: 256, text: 'Connections to it, which are questions at a time; 4 when left out.' }),
  ),
  cache: optional(
    duration({
      example: '1m',
      min: '1s',
      max: '1d',
      text: 'How long its answer holds for a client that gives the same name, password, client id and address again. Left out, it is asked each time.',
    }),
  ),
}

/** Of sources that keep hashes. */
const HASHED = {
  passwordFormat: optional(
    choice({
      example: 'sha256-salt',
      values: ['described', 'sha256', 'salt-sha256', 'sha256-salt', 'pbkdf2-sha256', 'pbkdf2-sha512', 'plain'],
      text: 'How passwords are stored. "described", when left out: the hash says what it is ($2b$ of bcrypt, $argon2id$, pbkdf2 as Mosquitto and Django write it, and those of robustmq --hash-password). "salt-sha256" has the salt before the password, "sha256-salt" after it; these and pbkdf2 are in hexadecimal or base64. "plain" is readable by whoever reads the database.',
    }),
  ),
  iterations: optional(
    integer({ example: 100_000, min: 1, max: 10_000_000, text: 'Iterations of pbkdf2-sha256 and pbkdf2-sha512, which need it.' }),
  ),
}

const JWT = tables(
  'JSON Web Tokens (RFC 7519), which clients give as their password. Their keys are one of secret, public_key and jwks_url. Clients are disconnected when their token expires.',
  {
    name: name('tokens'),
    secret: optional(
      secret({
        example: 'a long secret that the issuer has too',
        pattern: /^[^\0]{16,4096}$/su,
        expected: '16 to 4096 characters',
        text: 'For HS256, HS384 and HS512.',
      }),
    ),
    publicKey: optional(
      text({ example: 'tls/issuer.pem', ...FILE, text: 'File in PEM with a public key or certificate, read again when it changes.' }),
    ),
    jwksUrl: optional(
      secret({
        example: 'https://login.example/keys',
        isPublicUrl: true,
        ...WEB,
        text: 'Where the issuer publishes its keys (RFC 7517). Asked again every 5 minutes, and for a key that is not known at most every 30 seconds.',
      }),
    ),
    algorithms: optional(
      texts({
        example: ['RS256'],
        pattern: { test: (algorithm) => JWT_ALGORITHMS.includes(algorithm) },
        expected: `one of ${JWT_ALGORITHMS.join(', ')}`,
        text: 'Signatures that are accepted; left out, all that fit the key.',
      }),
    ),
    issuer: optional(
      text({ example: 'https://login.example', ...WORDS, text: 'The claim iss. Tokens of others are for the next source.' }),
    ),
    audience: optional(text({ example: 'robustmq', ...WORDS, text: 'What the claim aud must have.' })),
    userClaim: optional(
      text({ example: 'sub', ...WORDS, text: 'The claim that is the user name; sub when left out. The name in CONNECT does not matter.' }),
    ),
    rightsClaim: optional(
      text({
        example: 'mqtt',
        ...WORDS,
        text: 'A claim with rights: {"publish": ["a/#"], "subscribe": ["b/+"], "superuser": false}, each if wanted. Left out, tokens give none.',
      }),
    ),
    leeway: optional(duration({ example: '30s', min: '0s', max: '10m', text: 'How far the clocks may differ; 30s when left out.' })),
    timeout,
  },
  { reload: true },
)

const HTTP = tables(
  'A web service. It gets a POST with user_name, password, client_id and address in JSON, and answers 200 with {"result": "allow"}, "deny", or "ignore" for the next source; also with superuser, publish and subscribe, as in the rights of tokens.',
  {
    name: name('service'),
    url: secret({
      example: 'https://users.example/mqtt',
      isPublicUrl: true,
      pattern: /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/,
      expected: 'an address that begins with http:// or https://, without "?"; secrets belong into authorization',
      text: 'Its address.',
    }),
    authorization: optional(
      secret({
        example: 'Bearer a-long-token',
        pattern: /^[\x20-\x7e]{1,4096}$/,
        expected: '1 to 4096 characters of ASCII',
        text: 'The header Authorization of each request.',
      }),
    ),
    ...ASKED,
  },
  { reload: true },
)

const SQL = tables(
  'A PostgreSQL, MySQL or MariaDB database.',
  {
    name: name('database'),
    url: secret({
      example: 'postgresql://robustmq:secret@db.example/users',
      pattern: /^(postgres|postgresql|mysql):\/\/[^\s]+$/,
      expected: 'postgresql://USER:PASSWORD@HOST:PORT/DATABASE, or the same with mysql://',
      text: 'Where it is, and who may read it.',
    }),
    query: text({
      example: 'SELECT name AS user_name, password_hash, salt, superuser FROM mqtt_users WHERE name = %u',
      pattern: { test: (query) => PLACEHOLDER.test(query) && !QUOTED_PLACEHOLDER.test(query) && !/;\s*\S/.test(query) },
      expected: 'one SELECT with %u, %c or %a, which must not stand in quotes',
      text: 'Gives user_name and password_hash, and if wanted salt, superuser, publish and subscribe, the last two as filters with commas between them, or in JSON. %u is the user name, %c the client id, %a the address; they are sent beside the query.',
    }),
    ...HASHED,
    ...ASKED,
  },
  { reload: true },
)

const REDIS = tables(
  'A Redis server with a hash for each user. Its fields are those that a database gives, without user_name.',
  {
    name: name('redis'),
    url: secret({
      example: 'redis://:secret@redis.example:6379/0',
      pattern: /^rediss?:\/\/[^\s]+$/,
      expected: 'redis://USER:PASSWORD@HOST:PORT/NUMBER, or rediss:// for TLS',
      text: 'Where it is, and who may read it.',
    }),
    key: text({
      example: 'mqtt_user:%u',
      pattern: /^[^%\0]{0,255}%u$/u,
      expected: 'a text that ends with %u',
      text: 'Key of the hash. %u is the user name.',
    }),
    ...HASHED,
    ...ASKED,
  },
  { reload: true },
)

const LDAP = tables(
  'An LDAP directory. It checks the password itself.',
  {
    name: name('directory'),
    url: secret({
      example: 'ldaps://ldap.example',
      isPublicUrl: true,
      pattern: /^ldaps?:\/\/[^\s/?#@]+\/?$/,
      expected: 'ldap://HOST:PORT, or ldaps:// for TLS',
      text: 'Where it is. Without TLS, passwords can be read on the way.',
    }),
    bindDn: optional(text({ example: 'cn=robustmq,dc=example', ...WORDS, text: 'Who looks for users; left out, nobody in particular.' })),
    bindPassword: optional(secret({ example: 'secret', ...SECRET, text: 'The password of bind_dn.' })),
    base: text({ example: 'ou=people,dc=example', ...WORDS, text: 'The entry below which users are.' }),
    userAttribute: optional(
      text({
        example: 'uid',
        pattern: /^[A-Za-z][A-Za-z0-9-]{0,63}$/,
        expected: 'the name of an attribute',
        text: 'That holds the user name; uid when left out.',
      }),
    ),
    filter: optional(
      text({
        example: '(objectClass=person)',
        pattern: /^\(.{1,1024}\)$/su,
        expected: 'a filter in parentheses',
        text: 'Which entries are users; all when left out.',
      }),
    ),
    ...ASKED,
  },
  { reload: true },
)

export const AUTHENTICATION = section(
  'Who is asked whether a client that gives a user name and a password, or a token, is who it says to be. The first source that knows the user decides, and one that cannot tell refuses. Packages of npm that a source needs are loaded when it is first asked.',
  {
    sources: texts({
      default: [],
      ...NAME,
      reload: true,
      text: 'Their names, in the order in which they are asked; "users" are those of [[security.users]]. Without any: "users", then jwt, http, sql, redis and ldap, each as in the file.',
    }),
    jwt: JWT,
    http: HTTP,
    sql: SQL,
    redis: REDIS,
    ldap: LDAP,
  },
)
