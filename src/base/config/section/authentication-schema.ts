// SPDX-License-Identifier: Apache-2.0
// The keys of [authentication]: external sources that verify client credentials.

import { TENANT_NAME, TENANT_NAME_EXPECTED } from '../../tenant-name.ts'
import { boolean, choice, duration, integer, optional, section, tables, text, texts } from '../key.ts'
import { whenGaining } from '../key-risk.ts'
import { secret } from '../secret-key.ts'
import { FILE } from '../text/path-and-host.ts'

/** The source name that stands for [[security.users]] and the users stored in the cluster. */
export const BUILT_IN_USERS = 'users'

const NAME = {
  pattern: /^[a-z0-9][a-z0-9_-]{0,62}$/,
  expected: 'up to 63 lower-case letters, digits, "-" or "_", the first a letter or digit',
} as const
const WORDS = { pattern: /^[^\0]{1,1024}$/su, expected: '1 to 1024 characters' } as const
const SECRET = { pattern: /^[^\0]{1,4096}$/su, expected: '1 to 4096 characters' } as const
const WEB = { pattern: /^https?:\/\/[^\s/?#@]+([/?][^\s#]*)?$/, expected: 'an address that begins with http:// or https://' } as const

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
  'EdDSA',
  'Ed25519',
]
const PLACEHOLDER = /%[uca]/
const QUOTED_PLACEHOLDER = /^[^']*('[^']*'[^']*)*'[^']*%[uca]/

const name = (example: string) => text({ example, ...NAME, text: 'Name used in authentication.sources.' })

const TENANT = { pattern: TENANT_NAME, expected: TENANT_NAME_EXPECTED } as const

const tenant = optional(
  text({ example: 'acme', ...TENANT, text: 'The only tenant whose clients the source verifies. Default: "default".' }),
)

const timeout = optional(
  duration({
    example: '5s',
    min: '100ms',
    max: '1m',
    text: 'Timeout of a request, including time spent queued. On timeout the client is refused. Default: 5s.',
  }),
)

/** Keys common to the sources that are queried per login. */
const QUERY_KEYS = {
  tenant,
  timeout,
  connections: optional(
    integer({ example: 4, min: 1, max: 256, text: 'Connection pool size, which also limits concurrent requests. Default: 4.' }),
  ),
  cache: optional(
    duration({
      example: '1m',
      min: '1s',
      max: '1d',
      text: 'How long a result is cached for the same user name, password, client id and address. Default: no caching.',
    }),
  ),
}

/** Keys common to the sources that store password hashes. */
const HASH_KEYS = {
  passwordFormat: optional(
    choice({
      example: 'sha256-salt',
      values: ['described', 'sha256', 'salt-sha256', 'sha256-salt', 'pbkdf2-sha256', 'pbkdf2-sha512', 'plain'],
      text: 'Format of stored passwords. The default, "described", takes self-describing hashes: bcrypt, argon2id, Mosquitto or Django PBKDF2, and the output of robustmq --hash-password. "salt-sha256" prepends the salt and "sha256-salt" appends it; these and PBKDF2 are hex or base64. "plain" exposes passwords to anyone who can read the database.',
    }),
  ),
  iterations: optional(
    integer({ example: 100_000, min: 1, max: 10_000_000, text: 'Iteration count; required for pbkdf2-sha256 and pbkdf2-sha512.' }),
  ),
}

const JWT = tables(
  'JSON Web Tokens (RFC 7519), sent as the password. Set one of secret, public_key and jwks_url, or only issuer to discover the keys. Clients are disconnected when their token expires.',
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
      text({ example: 'tls/issuer.pem', ...FILE, text: 'PEM file with a public key or certificate; reloaded when it changes.' }),
    ),
    jwksUrl: optional(
      secret({
        example: 'https://login.example/keys',
        isPublicUrl: true,
        ...WEB,
        text: 'JWKS endpoint (RFC 7517). Refreshed every 5 minutes, and at most every 30 seconds for an unknown key.',
      }),
    ),
    algorithms: optional(
      texts({
        example: ['RS256'],
        pattern: { test: (algorithm) => JWT_ALGORITHMS.includes(algorithm) },
        expected: `one of ${JWT_ALGORITHMS.join(', ')}`,
        text: 'Accepted signature algorithms. Default: all that match the key.',
      }),
    ),
    issuer: optional(
      text({
        example: 'https://login.example',
        ...WORDS,
        text: 'Expected iss claim. Tokens from other issuers pass to the next source. Without another key source, the keys are found by OpenID Connect discovery.',
      }),
    ),
    audience: optional(
      text({ example: 'robustmq', ...WORDS, text: 'Value that the aud claim must contain. If unset, tokens with that claim are refused.' }),
    ),
    userClaim: optional(
      text({
        example: 'sub',
        ...WORDS,
        text: 'Claim that holds the user name; the name in CONNECT is ignored. Dots select nested claims. Default: sub.',
      }),
    ),
    rightsClaim: optional(
      text({
        example: 'mqtt',
        ...WORDS,
        text: 'Claim that holds permissions: {"publish": ["a/#"], "subscribe": ["b/+"], "superuser": false}. An omitted list grants nothing. Dots select nested claims. If unset, only the ACL rules apply.',
      }),
    ),
    rightsRequired: optional(
      boolean({
        example: true,
        text: 'With false, a token without rights_claim is accepted, and only the ACL rules limit it. Default: true if rights_claim is set.',
      }),
    ),
    groupsClaim: optional(
      text({
        example: 'groups',
        ...WORDS,
        text: 'Claim that lists the groups of the user, for the groups condition of ACL rules. Dots select nested claims.',
      }),
    ),
    tenant,
    tenantClaim: optional(
      text({
        example: 'org',
        ...WORDS,
        text: 'Claim that names the tenant, instead of the key tenant. A token without it names "default". Dots select nested claims.',
      }),
    ),
    tenants: optional(texts({ example: ['acme'], ...TENANT, text: 'The tenants that tenant_claim may name; required with it.' })),
    expiryRequired: optional(
      boolean({
        example: true,
        text: 'With false, a token without exp is accepted, and never expires. Default: true.',
      }),
    ),
    leeway: optional(duration({ example: '30s', min: '0s', max: '10m', text: 'Allowed clock skew. Default: 30s.' })),
    timeout,
  },
  { reload: true, risk: whenGaining('access-widens', 'other clients may log in') },
)

const HTTP = tables(
  'An HTTP service. It receives a JSON POST with user_name, password, client_id and address, and responds 200 with {"result": "allow"}, "deny", or "ignore" to try the next source. The response may include superuser, publish and subscribe, as in a JWT rights_claim.',
  {
    name: name('service'),
    url: secret({
      example: 'https://users.example/mqtt',
      isPublicUrl: true,
      pattern: /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/,
      expected: 'an address that begins with http:// or https://, without "?"; secrets belong in authorization',
      text: 'URL of the service.',
    }),
    authorization: optional(
      secret({
        example: 'Bearer a-long-token',
        pattern: /^[\x20-\x7e]{1,4096}$/,
        expected: '1 to 4096 characters of ASCII',
        text: 'Authorization header sent with each request.',
      }),
    ),
    ...QUERY_KEYS,
  },
  { reload: true, risk: whenGaining('access-widens', 'other clients may log in') },
)

const SQL = tables(
  'A PostgreSQL, MySQL or MariaDB database.',
  {
    name: name('database'),
    url: secret({
      example: 'postgresql://robustmq:secret@db.example/users',
      pattern: /^(postgres|postgresql|mysql):\/\/[^\s]+$/,
      expected: 'postgresql://USER:PASSWORD@HOST:PORT/DATABASE, or the same with mysql://',
      text: 'Connection URL, including credentials.',
    }),
    query: text({
      example: 'SELECT name AS user_name, password_hash, salt, superuser FROM mqtt_users WHERE name = %u',
      pattern: { test: (query) => PLACEHOLDER.test(query) && !QUOTED_PLACEHOLDER.test(query) && !/;\s*\S/.test(query) },
      expected: 'one SELECT with %u, %c or %a, which must not be quoted',
      text: 'Query that returns user_name and password_hash, and optionally salt, superuser, publish and subscribe (filters, comma-separated or JSON). %u (user name), %c (client id) and %a (address) are bound as parameters.',
    }),
    ...HASH_KEYS,
    ...QUERY_KEYS,
  },
  { reload: true, risk: whenGaining('access-widens', 'other clients may log in') },
)

const REDIS = tables(
  'A Redis server with one hash per user. The fields are the columns of an SQL source, without user_name.',
  {
    name: name('redis'),
    url: secret({
      example: 'redis://:secret@redis.example:6379/0',
      pattern: /^rediss?:\/\/[^\s]+$/,
      expected: 'redis://USER:PASSWORD@HOST:PORT/NUMBER, or rediss:// for TLS',
      text: 'Connection URL, including credentials.',
    }),
    key: text({
      example: 'mqtt_user:%u',
      pattern: /^[^%\0]{0,255}%u$/u,
      expected: 'a string that ends with %u',
      text: 'Key of the hash. %u is the user name.',
    }),
    ...HASH_KEYS,
    ...QUERY_KEYS,
  },
  { reload: true, risk: whenGaining('access-widens', 'other clients may log in') },
)

const LDAP = tables(
  'An LDAP directory. Passwords are verified by binding as the user.',
  {
    name: name('directory'),
    url: secret({
      example: 'ldaps://ldap.example',
      isPublicUrl: true,
      pattern: /^ldaps?:\/\/[^\s/?#@]+\/?$/,
      expected: 'ldap://HOST:PORT, or ldaps:// for TLS',
      text: 'Server URL. Without TLS, passwords travel in clear text.',
    }),
    bindDn: optional(text({ example: 'cn=robustmq,dc=example', ...WORDS, text: 'DN used to search for users. Default: anonymous.' })),
    bindPassword: optional(secret({ example: 'secret', ...SECRET, text: 'The password of bind_dn.' })),
    base: text({ example: 'ou=people,dc=example', ...WORDS, text: 'Base DN of the user search.' }),
    userAttribute: optional(
      text({
        example: 'uid',
        pattern: /^[A-Za-z][A-Za-z0-9-]{0,63}$/,
        expected: 'the name of an attribute',
        text: 'Attribute that holds the user name. Default: uid.',
      }),
    ),
    filter: optional(
      text({
        example: '(objectClass=person)',
        pattern: /^\(.{1,1024}\)$/su,
        expected: 'a filter in parentheses',
        text: 'Search filter that selects user entries. Default: all entries.',
      }),
    ),
    ...QUERY_KEYS,
  },
  { reload: true, risk: whenGaining('access-widens', 'other clients may log in') },
)

export const AUTHENTICATION = section(
  'Sources that verify passwords and tokens. The first source that knows the user decides; if a source fails, the client is refused. Drivers are loaded on first use.',
  {
    sources: texts({
      default: [],
      ...NAME,
      reload: true,
      risk: 'access',
      text: 'Source names in query order; "users" stands for the built-in users. If empty: "users", then jwt, http, sql, redis and ldap, each in file order.',
    }),
    jwt: JWT,
    http: HTTP,
    sql: SQL,
    redis: REDIS,
    ldap: LDAP,
  },
)
