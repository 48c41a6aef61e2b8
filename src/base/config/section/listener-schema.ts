// SPDX-License-Identifier: Apache-2.0
// The keys of listeners and of their certificates.
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '../../tenant-name.ts'
import { boolean, choice, integer, optional, section, size, tables, text, texts } from '../key.ts'
import { whenChanged, whenSetTo } from '../key-risk.ts'
import { ADVERTISED, FILE, FILE_OR_NONE, HOST } from '../text/path-and-host.ts'

const PATH = { pattern: /^\/[\x21\x22\x24-\x3e\x40-\x7e]*$/, expected: 'a path that begins with "/", without "?" and "#"' } as const
const ORIGIN = {
  pattern: /^([a-z][a-z0-9+.-]*:\/\/[^\s/?#A-Z]+|null|\*)$/,
  expected: 'an origin as browsers write it, such as "https://app.example", in lower case and without a path, or "*" for all',
} as const
const NAME = {
  pattern: /^[a-z0-9][a-z0-9_-]{0,62}$/,
  expected: 'up to 63 lower-case letters, digits, "-" or "_", the first a letter or digit',
} as const
const VERIFY_CLIENT = ['none', 'optional', 'required'] as const
const IDENTITY = ['none', 'cn', 'dn'] as const
const AUTHENTICATOR = { pattern: /^(password|scram|certificate)$/, expected: '"password", "scram" or "certificate"' } as const

const port = (fallback: number, name: string) =>
  integer({ default: fallback, min: 0, max: 65535, risk: 'access', text: `Port for MQTT over ${name}; 0 turns it off.` })

/** In [mqtt], beside `bind`. */
export const SIMPLE_LISTENERS = {
  tcpPort: port(1883, 'TCP'),
  tlsPort: port(8883, 'TLS, open when tls.cert and tls.key are set'),
  wsPort: port(8083, 'WebSocket'),
  wssPort: port(8084, 'WebSocket with TLS, open when tls.cert and tls.key are set'),
  quicPort: integer({
    default: 0,
    min: 0,
    max: 65535,
    risk: 'access',
    text: 'UDP port for MQTT over QUIC (experimental), usually 14567; 0 turns it off. Needs tls.cert, tls.key and a separately installed library.',
  }),
  quicMemoryMax: size({
    default: '1GiB',
    min: '256MiB',
    max: '100GiB',
    risk: 'none',
    text: 'Resident memory at which the QUIC process is restarted. Also limits QUIC connections, to one per 128KiB.',
  }),
  wsOrigins: texts({
    default: [],
    ...ORIGIN,
    risk: whenChanged('access-widens', 'other web pages may connect'),
    text: 'Origins allowed to open cross-origin WebSocket connections; "*" for all. Same-host pages and non-browser clients are always allowed. If empty, cross-origin pages are allowed only where every client must authenticate.',
  }),
  wsPath: text({
    default: '/mqtt',
    ...PATH,
    risk: 'none',
    text: 'WebSocket path, in addition to "/mqtt" and "/". Other paths return 404.',
  }),
  proxyProtocol: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'trusted proxies can name any client address, on which rules and bans rely'),
    text: 'Whether the MQTT listeners take client addresses from a PROXY protocol header (v1 or v2). Every connection must then come from security.trusted_proxies and send one.',
  }),
  forwardedFor: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'trusted proxies can name any client address, on which rules and bans rely'),
    text: 'Whether the WebSocket listeners take client addresses from the X-Forwarded-For header of security.trusted_proxies. Only for proxies that set this header on every request.',
  }),
}

export const TLS = section(
  'Certificates for TLS 1.2 and 1.3 listeners. The PEM files are reloaded on SIGHUP, and within 30s of a change.',
  {
    cert: text({ default: '', ...FILE_OR_NONE, risk: 'none', text: 'Server certificate, followed by its intermediates.' }),
    key: text({ default: '', ...FILE_OR_NONE, risk: 'none', text: 'Unencrypted private key of the certificate.' }),
    ca: text({
      default: '',
      ...FILE_OR_NONE,
      risk: whenChanged('access-widens', 'other client certificates are accepted'),
      text: 'CA certificates for verifying clients.',
    }),
    crl: text({
      default: '',
      ...FILE_OR_NONE,
      risk: whenChanged('access-widens', 'a revoked certificate may be accepted again'),
      text: 'Certificate revocation lists for verifying clients, in PEM or DER. Every CA in the chain of a client needs a current list.',
    }),
    verifyClient: choice({
      default: 'none',
      values: VERIFY_CLIENT,
      risk: 'access',
      text: 'Client certificate verification. "optional" accepts clients without a certificate but rejects invalid ones.',
    }),
    identity: choice({
      default: 'none',
      values: IDENTITY,
      reload: true,
      risk: 'access',
      text: 'Field of a valid client certificate that becomes the user name, with no password needed: none, the common name, or the distinguished name ("CN=meter-7,O=Example").',
    }),
    certificates: tables(
      'Additional certificates for all TLS listeners, selected by SNI. The main certificate wins if it also matches.',
      {
        cert: text({ example: 'tls/other.crt', ...FILE, text: 'Certificate, followed by its intermediates.' }),
        key: text({ example: 'tls/other.key', ...FILE, text: 'Unencrypted private key of cert.' }),
      },
      { risk: 'none' },
    ),
  },
)

export const LISTENERS = tables(
  'Additional MQTT listeners.',
  {
    name: text({
      example: 'gateway',
      ...NAME,
      text: 'Listener name for logs. The [mqtt] listeners are named tcp, tls, ws, wss and quic.',
    }),
    transport: choice({ example: 'wss', values: ['tcp', 'tls', 'ws', 'wss'], text: 'Transport protocol.' }),
    bind: optional(text({ example: '127.0.0.1', ...HOST, text: 'Bind address. Default: mqtt.bind.' })),
    port: integer({ example: 8443, min: 1, max: 65535, text: 'Port to listen on.' }),
    path: optional(text({ example: '/mqtt', ...PATH, text: 'ws, wss: overrides mqtt.ws_path.' })),
    origins: optional(
      texts({
        example: ['https://app.example'],
        ...ORIGIN,
        text: 'ws, wss: overrides mqtt.ws_origins.',
      }),
    ),
    proxyProtocol: optional(boolean({ example: true, text: 'Overrides mqtt.proxy_protocol.' })),
    forwardedFor: optional(boolean({ example: false, text: 'ws, wss: overrides mqtt.forwarded_for.' })),
    cert: optional(text({ example: 'tls/gateway.crt', ...FILE, text: 'tls, wss: overrides tls.cert; requires key.' })),
    key: optional(text({ example: 'tls/gateway.key', ...FILE, text: 'Unencrypted private key of cert.' })),
    ca: optional(text({ example: 'tls/clients.crt', ...FILE, text: 'Overrides tls.ca.' })),
    crl: optional(text({ example: 'tls/clients.crl', ...FILE_OR_NONE, text: 'Overrides tls.crl.' })),
    verifyClient: optional(choice({ example: 'required', values: VERIFY_CLIENT, text: 'Overrides tls.verify_client.' })),
    connectionsMax: optional(
      integer({
        example: 1000,
        min: 1,
        max: 10_000_000,
        text: 'Maximum connections on this listener. mqtt.connections_max still limits the node.',
      }),
    ),
    tenant: optional(
      text({
        example: 'acme',
        pattern: TENANT_NAME,
        expected: TENANT_NAME_EXPECTED,
        text: "Puts all clients of the listener into this tenant, including anonymous ones and those with a certificate. Another tenant's listener does not inherit security.allow_anonymous.",
      }),
    ),
    identity: optional(choice({ example: 'cn', values: IDENTITY, text: 'Overrides tls.identity.' })),
    allowAnonymous: optional(boolean({ example: false, text: 'Overrides security.allow_anonymous.' })),
    authenticators: optional(texts({ example: ['certificate'], ...AUTHENTICATOR, text: 'Allowed authentication methods. Default: all.' })),
    sources: optional(
      texts({
        example: ['users'],
        pattern: /^[a-z0-9][a-z0-9_-]{0,62}$/,
        expected: 'the name of a source',
        text: 'Overrides authentication.sources.',
      }),
    ),
    maxMessageRate: optional(
      integer({
        example: 5000,
        min: 1,
        max: 10_000_000,
        text: 'Maximum publishes per second across the listener. Default: unlimited.',
      }),
    ),
    maxByteRate: optional(
      size({
        example: '10MiB',
        min: '1',
        max: '100GiB',
        text: 'Maximum inbound bytes per second across the listener. Default: unlimited.',
      }),
    ),
  },
  { risk: 'access' },
)

const { key, ca, crl, verifyClient, identity, allowAnonymous, sources } = LISTENERS.columns

export const KAFKA_LISTENERS = tables(
  'Additional Kafka listeners. A client gets the addresses of the listener that it connected to.',
  {
    name: text({
      example: 'external',
      ...NAME,
      text: 'Listener name, the same on every node. kafka.port and kafka.tls_port are named kafka and kafka-tls.',
    }),
    port: integer({ example: 9094, min: 1, max: 65535, text: 'Port to listen on.' }),
    advertisedAddress: optional(
      text({
        example: 'mq.example:9094',
        ...ADVERTISED,
        text: 'Host or host:port advertised to its clients. Default: an address of this machine.',
      }),
    ),
    bind: optional(text({ example: '127.0.0.1', ...HOST, text: 'Bind address. Default: kafka.bind.' })),
    transport: optional(choice({ example: 'tls', values: ['tcp', 'tls'], text: 'Transport protocol. Default: "tcp".' })),
    proxyProtocol: optional(boolean({ example: false, text: 'Overrides kafka.proxy_protocol.' })),
    connectionsMax: optional(integer({ example: 1000, min: 1, max: 1_000_000, text: 'Overrides kafka.connections_max.' })),
    cert: optional(text({ example: 'tls/gateway.crt', ...FILE, text: 'Overrides tls.cert; requires key.' })),
    key,
    ca,
    crl,
    verifyClient,
    identity,
    allowAnonymous,
    authenticators: optional(
      texts({
        example: ['scram'],
        ...AUTHENTICATOR,
        text: 'Allowed authentication methods; "password" is SASL PLAIN and OAUTHBEARER. Default: all.',
      }),
    ),
    sources,
    plainWithoutTls: optional(boolean({ example: false, text: 'Overrides kafka.plain_without_tls.' })),
  },
  { risk: 'access' },
)
