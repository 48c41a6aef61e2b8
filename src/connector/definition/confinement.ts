// SPDX-License-Identifier: Apache-2.0
// What a tenant's connectors may not be given: anything of the node's, such as files, variables and credentials, and hosts outside the
// tenant's list. These checks give the reason early. The sockets check the hosts again when they connect (D-2450).

import { type AllowedHosts, type Endpoint, endpointOf } from '#base/allowed-hosts'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Dialer } from '#base/port/dialer'
import { hasReference } from '#base/secret/reference'
import { AUDIT_FILTER } from '#contract/client/audit'
import { sinkTypeOf } from '../sink/sink-types.ts'
import { stringsIn } from './secrets.ts'

type Table = Readonly<Record<string, unknown>>

/** Only URLs on whose hosts all client libraries agree. */
const PLAIN_URL =
  /^([a-z]+):\/\/(?:([^/?#@\\\s]*)@)?((?:[\w.-]+|\[[\da-f:.]+\])(?::\d+)?(?:, ?(?:[\w.-]+|\[[\da-f:.]+\])(?::\d+)?)*)(?:[/?].*)?$/i

const SQL_PARAMETERS = ['sslmode', 'target_session_attrs']

/** The database drivers take files, proxies, other hosts and the machine's cloud credentials from URL parameters that are not listed. */
const URL_PARAMETERS: ReadonlyMap<unknown, readonly string[]> = new Map([
  ['postgresql', [...SQL_PARAMETERS, 'application_name', 'options', 'sslnegotiation', 'uselibpqcompat']],
  ['mysql', [...SQL_PARAMETERS, 'ssl-mode', 'charset']],
  ['mongodb', ['appName', 'authSource', 'replicaSet', 'retryWrites', 'ssl', 'tls', 'w']],
])

/** Throws configInvalid with every reason. `table` has not been validated yet. Without `allowed`, the hosts are not checked. */
export function checkConfinement(table: Table, allowed: AllowedHosts | undefined): void {
  const problems = [
    ...(sinkTypeOf(String(table['type']))?.writesFiles === true ? ["type: a tenant's connector cannot write the node's files"] : []),
    ...(table['web_identity_token_file'] === undefined
      ? []
      : ["web_identity_token_file: a tenant's connector cannot read the node's files"]),
    ...(table['node_role'] === undefined ? [] : ["node_role: a tenant's connector cannot use the node's role"]),
    ...(stringsIn(table['filter']).includes(AUDIT_FILTER) ? ["filter: a tenant's connector cannot export the cluster's audit log"] : []),
    ...Object.keys(table)
      .filter((key) => stringsIn(table[key]).some(hasReference))
      .map((key) => `${key}: a tenant's connector cannot use \${env:…} or \${file:…}; give the value itself`),
  ]
  if (problems.length === 0) problems.push(...urlProblems(table).map((problem) => `url: ${problem}`))
  for (const [key, endpoint] of problems.length === 0 ? endpointsIn(table) : []) {
    const reason = allowed?.refusalOf(endpoint)
    if (reason !== undefined) problems.push(`${key}: ${reason}`)
  }
  if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('; '))
}

/** Rejects with configInvalid if a host now resolves to no permitted address. A name that does not resolve yet is accepted. */
export async function checkResolvedHosts(table: Table, dialer: Dialer): Promise<void> {
  for (const [key, endpoint] of endpointsIn(table)) {
    await dialer.resolve(endpoint).catch((error: unknown) => {
      if (isPlatformError(error)) throw new PlatformError(error.code, `${key}: ${error.message}`)
    })
  }
}

function urlProblems({ type, url }: Table): readonly string[] {
  if (typeof url !== 'string') return []
  const [, scheme, login = '', hosts = ''] = PLAIN_URL.exec(url) ?? []
  // The driver would follow the members that a replica set advertises, with no way to check them.
  if (type === 'mongodb' && (url.startsWith('mongodb+srv') || hosts.includes(',')))
    return ["a tenant's connector connects directly to one MongoDB server: expected mongodb:// with one host"]
  if (scheme === undefined) return ['expected SCHEME://HOST:PORT with a plain host name or address; in a password write @ as %40']
  // The driver would fall back to the node's PGPASSWORD and ~/.pgpass.
  if (type === 'postgresql' && !/^[^:]+:./.test(login)) return ["a tenant's connector needs a user and a password in the URL"]
  const known = URL_PARAMETERS.get(type)
  if (known === undefined || !url.includes('?')) return []
  return [...new URLSearchParams(url.slice(url.indexOf('?'))).keys()]
    .filter((name) => !known.includes(name))
    .map((name) => `a tenant's connector cannot use the parameter '${name}', only ${known.join(', ')}`)
}

function endpointsIn(table: Table): readonly (readonly [key: string, Endpoint])[] {
  return ['url', 'fallback_urls', 'proxy', 'brokers'].flatMap((key) =>
    stringsIn(table[key]).flatMap((text) => {
      const url = PLAIN_URL.exec(text)
      const [scheme, servers] = key === 'brokers' ? ['kafka', text] : [url?.[1], url?.[3]]
      return servers?.split(',').map((server) => [key, endpointOf(server.trim(), scheme)] as const) ?? []
    }),
  )
}
