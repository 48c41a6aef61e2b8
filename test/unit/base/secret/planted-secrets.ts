// SPDX-License-Identifier: Apache-2.0
// A configuration with a marker in every secret setting of the schema.
import assert from 'node:assert/strict'
import { formatJoinToken } from '#base/config/join-token'
import { keysOf, SCHEMA, snakeCase, tablesOf } from '#base/config/schema'
import { CryptoRandom } from '#runtime'
import { generateJoinToken } from '../../../../src/server/grpc/trust/join-service.ts'

export const MARKER = 'Marker4711Marker4711Marker4711ab'

/** All keys and columns of the schema. */
export const SETTINGS = [
  ...keysOf(SCHEMA),
  ...tablesOf(SCHEMA).flatMap(({ path, tables }) =>
    Object.entries(tables.columns).map(([name, key]) => ({ path: `${path}.${snakeCase(name)}`, key })),
  ),
]

/**
 * `host` is the server of all URLs. `write` turns a secret into what the file has: itself, or a reference to it. Fails when the schema has a
 * secret setting that is missing here. `joining` is apart from `table`, because a node with a join token cannot start alone.
 */
export function plantSecrets(host: string, write: (secret: string, path: string) => string) {
  const planted = new Set<string>()
  const secrets = (section: string, values: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(values).map(([key, secret]) => {
        const path = section === '' ? key : `${section}.${key}`
        planted.add(path)
        return [key, write(secret, path)]
      }),
    )
  const source = (list: string, name: string, values: Readonly<Record<string, string>>) => ({
    name,
    timeout: '5s',
    ...secrets(`authentication.${list}`, values),
  })
  const table = {
    default_user: 'first',
    ...secrets('', { default_password: MARKER }),
    admin: {
      ...secrets('admin', { password: MARKER }),
      oidc: {
        issuer: `https://${host}`,
        client_id: 'robustmq',
        device_client_id: 'robustmq-ctl',
        roles: [{ group: 'ops', role: 'viewer' }],
        ...secrets('admin.oidc', { client_secret: MARKER, device_client_secret: MARKER, public_url: `https://${host}` }),
      },
    },
    cluster: secrets('cluster', { secret: MARKER }),
    alarm: secrets('alarm', { webhook: `http://${host}/${MARKER}` }),
    tracing: { one_in: 1, ...secrets('tracing', { endpoint: `http://ann:${MARKER}@${host}/v1/traces?key=${MARKER}` }) },
    security: {
      users: [
        { user_name: 'plain', ...secrets('security.users', { password: MARKER }) },
        { user_name: 'hashed', ...secrets('security.users', { password_hash: `$7$101$${MARKER}$${MARKER}` }) },
      ],
    },
    authentication: {
      jwt: [source('jwt', 'hmac', { secret: MARKER }), source('jwt', 'jwks', { jwks_url: `http://${host}/keys?key=${MARKER}` })],
      http: [source('http', 'http', { url: `http://${host}/${MARKER}`, authorization: `Bearer ${MARKER}` })],
      sql: [{ query: 'SELECT %u', ...source('sql', 'sql', { url: `postgresql://ann:${MARKER}@${host}/db` }) }],
      redis: [{ key: '%u', ...source('redis', 'redis', { url: `redis://:${MARKER}@${host}` }) }],
      ldap: [{ base: 'dc=a', bind_dn: 'cn=a', ...source('ldap', 'ldap', { url: `ldap://${host}`, bind_password: MARKER }) }],
    },
    archive: [
      {
        name: 's3',
        type: 's3',
        bucket: 'plant',
        ...secrets('archive', { url: `http://${host}`, access_key: MARKER, secret_key: MARKER, session_token: MARKER }),
      },
      {
        name: 'sts',
        type: 's3',
        bucket: 'plant',
        ...secrets('archive', { url: `http://${host}`, sts_url: `http://${host}`, web_identity_token_file: MARKER, role_arn: MARKER }),
      },
      { name: 'redis', type: 'redis', ...secrets('archive', { url: `redis://ann:${MARKER}@${host}`, password: MARKER }) },
    ],
  }
  const token = formatJoinToken(generateJoinToken(new CryptoRandom(), MARKER, 0, [{ node: 2, address: host }]))
  const joining = { cluster: { secret_file: 'secret', ...secrets('cluster', { join_token: token }) } }
  assert.deepEqual(planted, new Set(SETTINGS.filter(({ key }) => key.secret !== undefined).map(({ path }) => path)))
  return { table, joining }
}
