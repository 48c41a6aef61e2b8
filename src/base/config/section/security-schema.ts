// SPDX-License-Identifier: Apache-2.0
// The keys of [security]: who may connect, and what they may do.

import { parseIpNetwork } from '../../ip-network.ts'
import { HASH_EXPECTED, ITERATIONS_DEFAULT, ITERATIONS_MIN, parseStoredPassword } from '../../password.ts'
import { LinearRegex, REGEX_RULE } from '../../text/linear-regex.ts'
import { saslprep } from '../../text/saslprep.ts'
import { hasWildcard, isValidFilter } from '../../topic-filter.ts'
import { boolean, choice, duration, integer, integers, optional, section, tables, text, texts } from '../key.ts'
import { whenGaining, whenLater, whenSetTo } from '../key-risk.ts'
import { secret } from '../secret-key.ts'
import { FLAPPING } from './operation-schema.ts'

const NETWORK = {
  pattern: { test: (network: string) => parseIpNetwork(network) !== undefined },
  expected: 'an IP address, or a network in CIDR notation',
} as const

const NAME = {
  // Names are compared after SASLprep normalization.
  pattern: { test: (name: string): boolean => name.length <= 1024 && (saslprep(name) ?? '') !== '' },
  expected: '1 to 1024 characters without control characters',
} as const

const LISTENER = { example: ['gateway'], pattern: /./, expected: 'the name of a [[listener]] or [[kafka.listener]]' } as const

const REGEX = {
  pattern: { test: (pattern: string): boolean => LinearRegex.compile(pattern) !== undefined },
  expected: `a regular expression: ${REGEX_RULE}`,
} as const

const EXAMPLE_HASH = 'scrypt$32768$8$1$AAAAAAAAAAAAAAAAAAAAAA==$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA='

const USERS = tables(
  'Built-in users. Set either password_hash (from robustmq --hash-password) or a plain-text password, which logs a warning.',
  {
    userName: text({ example: 'meter-7', ...NAME, text: 'User name.' }),
    passwordHash: optional(
      secret({
        example: EXAMPLE_HASH,
        pattern: { test: (hash) => parseStoredPassword(hash) !== undefined },
        expected: HASH_EXPECTED,
        text: 'The hashed password. A client that authenticates by SCRAM needs a hash of its mechanism, or a plain password.',
      }),
    ),
    password: optional(
      secret({
        example: 'secret',
        pattern: /^.{1,1024}$/su,
        expected: '1 to 1024 characters',
        text: 'Plain-text password. For testing only: anyone who can read the file has it.',
      }),
    ),
    superuser: optional(boolean({ example: false, text: 'A superuser bypasses all ACL rules.' })),
    link: optional(boolean({ example: false, text: 'The user may link an edge to this cluster.' })),
    tags: optional(
      texts({
        example: ['monitoring'],
        pattern: /^[^\s,\p{C}]{1,255}$/u,
        expected: 'a word such as management, policymaker, monitoring or administrator',
        text: "RabbitMQ's tags. management, policymaker, monitoring and administrator give access to its management API.",
      }),
    ),
    listeners: optional(texts({ ...LISTENER, text: 'The password is valid only on these listeners. Default: everywhere.' })),
  },
  { reload: true, risk: 'access' },
)

/** Top-level keys, so that their variables are ROBUSTMQ_DEFAULT_USER and ROBUSTMQ_DEFAULT_PASSWORD. */
export const DEFAULT_USER = {
  defaultUser: text({
    default: '',
    pattern: { test: (name) => name === '' || NAME.pattern.test(name) },
    expected: `${NAME.expected}, or nothing`,
    reload: true,
    risk: 'access',
    text: "Adds one user to [[security.users]], with default_password and RabbitMQ's administrator tag. Meant for containers.",
  }),
  defaultPassword: secret({
    default: '',
    pattern: /^.{0,1024}$/su,
    expected: 'up to 1024 characters',
    reload: true,
    risk: 'access',
    text: 'Plain-text password of default_user.',
  }),
} as const

const ACL = tables(
  'ACL rules. The first matching rule decides. All keys of a rule must match; omitted keys match everything.',
  {
    permission: choice({ example: 'allow', values: ['allow', 'deny'], text: 'Result when the rule matches.' }),
    action: choice({
      example: 'publish',
      values: ['publish', 'subscribe', 'all'],
      text: 'Operation that the rule covers. A will message counts as a publish.',
    }),
    topics: optional(
      texts({
        example: ['meters/%u/#'],
        pattern: { test: isValidFilter },
        expected: 'a topic filter',
        text: 'Topic filters; %u is the user name and %c the client id. An allow rule must cover the whole subscription filter; a deny rule rejects any subscription that overlaps it.',
      }),
    ),
    exactFilters: optional(
      texts({
        example: ['#'],
        pattern: { test: (filter) => isValidFilter(filter) && hasWildcard(filter) },
        expected: 'a topic filter with a wildcard',
        text: 'Instead of topics: the rule matches only subscriptions to one of these filters, not to a part of one.',
      }),
    ),
    multiLevelPlaceholders: optional(
      boolean({
        example: false,
        text: 'Let %u and %c of an allow rule contain "/". Client a/b then has access below the topics of client a.',
      }),
    ),
    users: optional(texts({ example: ['meter-7'], ...NAME, text: 'User names.' })),
    groups: optional(
      texts({
        example: ['maintenance'],
        pattern: /^.{1,1024}$/su,
        expected: '1 to 1024 characters',
        text: 'Matches a client whose token lists one of these in its groups_claim.',
      }),
    ),
    userRegex: optional(text({ example: '^meter-', ...REGEX, text: 'Matches anywhere in the user name, and never an anonymous client.' })),
    anonymous: optional(boolean({ example: false, text: 'true matches only anonymous clients, false only authenticated ones.' })),
    listeners: optional(texts({ ...LISTENER, text: 'Listeners that the client connected to.' })),
    clientIds: optional(texts({ example: ['line-1'], pattern: /^.{1,1024}$/su, expected: '1 to 1024 characters', text: 'Client ids.' })),
    clientIdRegex: optional(text({ example: '^line-', ...REGEX, text: 'Matches anywhere in the client id.' })),
    ip: optional(
      texts({
        example: ['192.0.2.0/24', '2001:db8::/32'],
        ...NETWORK,
        text: 'Client addresses or networks.',
      }),
    ),
    qos: optional(integers({ example: [0, 1], min: 0, max: 2, text: 'QoS of the message, or QoS that the subscription asks for.' })),
    retain: optional(boolean({ example: true, text: 'RETAIN flag of the message. Ignored for subscriptions.' })),
  },
  { reload: true, risk: 'access' },
)

export const SECURITY = section('Client authentication and authorization.', {
  allowAnonymous: {
    ...boolean({
      default: true,
      reload: true,
      risk: 'access',
      text: 'Accept anonymous clients. Must be set explicitly to expose a listener to other machines without users.',
    }),
    defaultText:
      'false once this configuration has users or authentication sources, or has had them, or exposes a listener; otherwise true',
  },
  aclDefault: choice({
    default: 'allow',
    values: ['allow', 'deny'],
    reload: true,
    risk: 'access',
    text: 'Result when no ACL rule matches, also for groups and transactional ids. Must be set explicitly if all rules are allow rules.',
  }),
  kafkaAclScope: choice({
    default: 'auto',
    values: ['auto', 'all', 'kafka'],
    reload: true,
    risk: 'access',
    text: 'The protocols in which a topic with Kafka ACLs is closed to the clients that they do not allow. "auto" is "all".',
  }),
  linkAuthenticators: choice({
    default: 'auto',
    values: ['auto', 'listener', 'any'],
    reload: true,
    risk: whenLater(['listener', 'auto', 'any'], 'access-widens', 'links may use passwords on every listener'),
    text: 'With "listener", the authenticators of a [[listener]] apply to links too. With "any", a link may use a password on every listener. "auto" is "listener".',
  }),
  protectKafkaTopics: boolean({
    default: false,
    reload: true,
    risk: 'access',
    text: 'Protect Kafka topics even while there is no ACL rule and acl_default is "allow": altering, trimming or deleting one needs a Kafka ACL or a rule on $kafka/manage/TOPIC.',
  }),
  deniedPublish: choice({
    default: 'refuse',
    values: ['refuse', 'disconnect', 'ignore'],
    reload: true,
    risk: 'none',
    text: 'Response to an unauthorized publish in MQTT 3, which has no error code for it: disconnect at QoS 1 and 2, disconnect at any QoS, or acknowledge and drop the message.',
  }),
  deniedWill: choice({
    default: 'reject',
    values: ['reject', 'ignore'],
    reload: true,
    risk: 'none',
    text: 'Response to an MQTT client that may not publish its will message: refuse the connection, or accept it without the will message, as Mosquitto does.',
  }),
  deniedSubscribe: choice({
    default: 'reject',
    values: ['reject', 'filter'],
    reload: true,
    risk: 'none',
    text: 'Response to an MQTT subscription that the ACL does not allow in full: reject it, or accept it and deliver only the allowed topics, as Mosquitto does.',
  }),
  allowReplay: boolean({
    default: true,
    reload: true,
    risk: 'access',
    text: 'Let MQTT subscribers request stored history with replay-from. ACL rules on $replay/FILTER restrict it per client and topic.',
  }),
  bindSessions: boolean({
    default: true,
    reload: true,
    risk: whenSetTo(false, 'access-widens', 'any client can take over the session of another user'),
    text: 'Bind each session to the user who created it. While the session and user exist, only that user and superusers can connect with its client id. No effect without users.',
  }),
  trustedProxies: texts({
    default: ['127.0.0.0/8', '::1'],
    ...NETWORK,
    risk: whenGaining('access-widens', 'further proxies can name any client address'),
    text: 'Load balancers and proxies that may report client addresses, where proxy_protocol or forwarded_for is on.',
  }),
  loginAttemptsMax: integer({
    default: 5,
    min: 0,
    max: 1000,
    reload: true,
    risk: whenSetTo(0, 'access-widens', 'password guessing is not throttled'),
    text: 'Consecutive failed logins per user name and address before backoff starts at 1s and doubles with each failure; 0 turns it off.',
  }),
  loginBackoffMax: duration({
    default: '5m',
    min: '1s',
    max: '1d',
    reload: true,
    risk: 'none',
    text: 'Maximum backoff after failed logins.',
  }),
  passwordStorage: choice({
    default: 'scram',
    values: ['scram', 'scrypt'],
    reload: true,
    risk: 'none',
    text: 'How passwords that are set at run time are hashed. "scrypt" resists guessing from stolen data better, but its users cannot log in by SCRAM.',
  }),
  scramIterations: integer({
    default: ITERATIONS_DEFAULT,
    min: ITERATIONS_MIN,
    max: 1_000_000,
    reload: true,
    risk: 'none',
    text: 'SCRAM iteration count for plain-text passwords and those set at run time, also reported for unknown users.',
  }),
  passwordQueueMax: integer({
    default: 256,
    min: 1,
    max: 100_000,
    risk: 'none',
    text: 'Maximum queued password checks. Further clients are refused with "server busy".',
  }),
  flapping: FLAPPING,
  users: USERS,
  acl: ACL,
})
