// SPDX-License-Identifier: Apache-2.0
// Translates Mosquitto's listeners, and determines which password and ACL file applies to each.
import type { Table } from '../../text/toml.ts'
import { type MosquittoConf, Scope } from './conf-file.ts'
import { type Directive, type SourceFiles, wordsOf } from './source-files.ts'

export interface Listener {
  readonly name: string
  readonly scope: Scope
  /** The [[listener]] table, without `allow_anonymous`. */
  readonly table: Table
  readonly allowsAnonymous: boolean
  /** Access depends on something that cannot be imported, so the listener gets neither users nor rules. */
  readonly isLocked: boolean
  readonly passwordFile: string | undefined
  readonly aclFile: string | undefined
  readonly hasCertificateUsers: boolean
  /** Mosquitto replaces the client id with the user name. */
  readonly isUserNameId: boolean
}

interface Endpoint {
  readonly at: string
  readonly port: number
  readonly host: string | undefined
  readonly scope: Scope
  /** The scope of the listener's security options. */
  readonly security: Scope
  /** Without any listener, Mosquitto accepts anonymous clients on loopback. */
  readonly isLocalOnly?: true
}

const DEFAULT_PORT = 1883

export function translateListeners(conf: MosquittoConf, source: SourceFiles): readonly Listener[] {
  const listeners: Listener[] = []
  for (const endpoint of endpointsOf(conf, source)) {
    const { at, port, scope } = endpoint
    const obstacle = obstacleOf(endpoint)
    const name = `port-${port}`
    if (!Number.isInteger(port) || port < 0 || port > 65_535) source.report.error(at, 'expected a port from 1 to 65535')
    else if (obstacle !== undefined) scope.discard(`the listener is left out, because ${obstacle}`)
    else
      listeners.push(
        translate(listeners.some((other) => other.name === name) ? `${name}-${listeners.length + 1}` : name, endpoint, conf, source),
      )
  }
  return listeners
}

function endpointsOf({ broker, defaultListener, listeners, isPerListener }: MosquittoConf, source: SourceFiles): readonly Endpoint[] {
  const scopes = (scope: Scope) => ({ scope, security: isPerListener ? scope : broker })
  const endpoints = listeners.flatMap((scope) =>
    scope.all('listener').map(({ at, value }): Endpoint => {
      const [port = '', host] = wordsOf(value)
      return { at, port: /^\d+$/.test(port) ? Number(port) : Number.NaN, host, ...scopes(scope) }
    }),
  )
  const bind = defaultListener.one('bind_address')
  const at = (defaultListener.last('port') ?? bind)?.at
  if (at !== undefined)
    endpoints.push({ at, port: defaultListener.number('port') ?? DEFAULT_PORT, host: bind?.value, ...scopes(defaultListener) })
  if (endpoints.length > 0) return endpoints
  source.report.warn(source.mainFile, 'there is no listener, so only local clients can connect, as in Mosquitto 2')
  return [
    {
      at: source.mainFile,
      port: DEFAULT_PORT,
      host: '127.0.0.1',
      ...scopes(defaultListener),
      scope: new Scope(source.report),
      isLocalOnly: true,
    },
  ]
}

/** Why the listener cannot be opened without weakening it. */
function obstacleOf({ port, scope }: Endpoint): string | undefined {
  const has = (name: string): boolean => scope.last(name) !== undefined
  if (port === 0) return 'Unix sockets are not supported'
  const unsupported = ['mount_point', 'psk_hint', 'tls_engine'].find(has)
  if (unsupported !== undefined) return `${unsupported} is not supported`
  const isVerified = scope.flag('require_certificate') === true
  if ((isVerified || has('certfile') || has('keyfile')) && !(has('certfile') && has('keyfile')))
    return 'TLS needs both certfile and keyfile'
  if (isVerified && !has('cafile')) return 'require_certificate needs cafile; concatenate the certificates of capath into one file'
  return !isVerified && has('certfile') && identityOf(scope) !== undefined
    ? 'user names from certificates need require_certificate'
    : undefined
}

function identityOf(scope: Scope): 'cn' | 'dn' | undefined {
  const isSubject = scope.flag('use_subject_as_username') === true
  if (scope.flag('use_identity_as_username') === true) return 'cn'
  return isSubject ? 'dn' : undefined
}

function translate(name: string, endpoint: Endpoint, { broker }: MosquittoConf, source: SourceFiles): Listener {
  const { port, scope, security, isLocalOnly = false } = endpoint
  const locate = (directive: Directive | undefined): string | undefined => directive && source.locate(directive)
  const locking = `not supported, so port ${port} refuses all clients until you configure its users and ACL rules`
  const isLocked = [
    security.warn('plugin', locking),
    scope.warn('plugin_use', locking),
    broker.warn('global_plugin', locking),
    broker.warn('clientid_prefixes', locking),
  ].includes(true)
  const tls = tlsOf(scope, source)
  const identity = tls === undefined || isLocked ? undefined : identityOf(scope)
  const isUserNameId = scope.flag('use_username_as_clientid') === true
  if (isUserNameId) scope.warn('use_username_as_clientid', 'clients keep their own ids, but must log in; %c in ACL patterns becomes %u')
  const isAnonymous = scope.flag('listener_allow_anonymous') ?? security.flag('allow_anonymous') ?? isLocalOnly
  const allowsAnonymous = isAnonymous && !isLocked && !isUserNameId && identity === undefined
  const passwordFile = isLocked ? undefined : locate(security.one('password_file'))
  if (!isLocked && !allowsAnonymous && (passwordFile ?? identity) === undefined)
    source.report.warn(endpoint.at, `port ${port} refuses all clients: it has no password_file and admits no anonymous clients`)
  const isWebSocket = scope.choice('protocol', ['mqtt', 'websockets']) === 'websockets'
  const [plain, secure] = isWebSocket ? ['ws', 'wss'] : ['tcp', 'tls']
  const connectionsMax = scope.number('max_connections') ?? -1
  const table = {
    name,
    transport: tls === undefined ? plain : secure,
    bind: bindOf(endpoint, source),
    port,
    // Mosquitto does not check the origin.
    origins: isWebSocket ? ['*'] : undefined,
    connections_max: connectionsMax > 0 ? connectionsMax : undefined,
    ...tls,
    identity,
    authenticators: identity && ['certificate'],
  }
  const aclFile = isLocked ? undefined : locate(security.one('acl_file'))
  return { name, scope, table, allowsAnonymous, isLocked, passwordFile, aclFile, hasCertificateUsers: identity !== undefined, isUserNameId }
}

function bindOf({ at, host, scope }: Endpoint, { report }: SourceFiles): string {
  const domain = scope.choice('socket_domain', ['ipv4', 'ipv6'])
  if (scope.warn('bind_interface', 'the listener is bound to 127.0.0.1; set its bind to the address of the interface')) return '127.0.0.1'
  if (host === '::' || (host === undefined && domain === 'ipv6')) {
    report.warn(at, 'the IPv6 listener is bound to ::1, because "::" would accept IPv4 too; set its bind')
    return '::1'
  }
  if ((host ?? domain) === undefined) report.warn(at, 'the listener is bound to all IPv4 addresses; for IPv6 too, set its bind to "::"')
  return host ?? '0.0.0.0'
}

function tlsOf(scope: Scope, source: SourceFiles): Table | undefined {
  const path = (name: string): string | undefined => {
    const directive = scope.one(name)
    return directive && source.pathOf(directive)
  }
  const pair = { cert: path('certfile'), key: path('keyfile') }
  if (pair.cert === undefined) return undefined
  if (scope.last('tls_version')?.value !== 'tlsv1.2') scope.warn('tls_version', 'not imported: TLS 1.2 and 1.3 are always accepted')
  if (scope.flag('require_certificate') !== true) return pair
  return { ...pair, ca: path('cafile'), crl: path('crlfile'), verify_client: 'required' }
}
