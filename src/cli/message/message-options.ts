// SPDX-License-Identifier: Apache-2.0
// Options of `robustmq pub` and `robustmq sub`. They have the names of mosquitto_pub and mosquitto_sub, and those of mqttx beside them.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Option, option, ParsedArgs, suggestOption, type Token, tokenize } from '../options.ts'
import type { Qos } from './mqtt-client.ts'

const QOS = ['0', '1', '2']
const YES_NO = ['0', '1', 'true', 'false']
const UINT32 = { from: 0, to: 4_294_967_295 }
const UINT16 = { from: 0, to: 65_535 }
const DAY_SECONDS = 86_400

export const CONNECTION: readonly Option[] = [
  option('host', '-h --host --hostname HOST', 'Host of the broker, or a URL: mqtt://, mqtts://, ws://, wss:// (default localhost)'),
  option('port', '-p --port PORT', 'Default 1883, with TLS 8883', { from: 1, to: 65_535 }),
  option('url', '-L --url URL', 'Address and topic in one: mqtt://user:password@host:1883/topic'),
  option('id', '-i --id --client-id ID', 'Client id (default: drawn)'),
  option('username', '-u --username NAME', 'User name'),
  option('password', '-P --pw --password PASSWORD', 'Password; with a user name and without this option it is asked for at a terminal'),
  option(
    'connect authentication-method',
    '--auth-method METHOD',
    'Enhanced authentication: SCRAM-SHA-256 and SCRAM-SHA-512 prove the password without sending it',
  ),
  option('connect authentication-data', '--auth-data TEXT', 'What another method begins with'),
  option('version', '-V --mqtt-version VERSION', '5 (default), 3.1.1 or 3.1', [
    '5',
    '3.1.1',
    '3.1',
    'mqttv5',
    'mqttv311',
    'mqttv31',
    '311',
    '31',
    '4',
    '3',
  ]),
  option('keepalive', '-k --keepalive SECONDS', 'Default 60', UINT16),
  option('cafile', '--cafile --ca FILE', 'Use TLS, and accept a broker with a certificate of this authority'),
  option('cert', '--cert FILE', 'Certificate of this client'),
  option('key', '--key FILE', 'Its key'),
  option('insecure', '--insecure', 'Use TLS, and accept any certificate'),
  option('connect session-expiry-interval', '-x --session-expiry-interval -se SECONDS', 'How long the broker keeps the session', UINT32),
  option('connect user-property', '--connect-user-property NAME=VALUE', 'Goes with the connection; may be repeated', 'properties'),
  option('connect receive-maximum', '--receive-maximum COUNT', 'Messages that may come before the first of them is acknowledged', {
    from: 1,
    to: 65_535,
  }),
  option('connect maximum-packet-size', '--maximum-packet-size BYTES', 'Larger packets are not sent to this client', {
    from: 1,
    to: UINT32.to,
  }),
  option('will topic', '--will-topic TOPIC', 'The broker publishes a will to it when this client is lost'),
  option('will payload', '--will-payload --will-message TEXT', 'Its payload'),
  option('will qos', '--will-qos QOS', 'Its QoS', QOS),
  option('will retain', '--will-retain', 'It is retained'),
  option('will will-delay-interval', '--will-delay-interval SECONDS', 'How long after the loss', UINT32),
  option('will user-property', '--will-user-property NAME=VALUE', 'Goes with the will; may be repeated', 'properties'),
  option('will message-expiry-interval', '--will-message-expiry-interval SECONDS', 'Nobody gets the will after so long', UINT32),
  option('will response-topic', '--will-response-topic TOPIC', 'Where an answer to the will is expected'),
  option('will correlation-data', '--will-correlation-data TEXT', 'What an answer to the will repeats'),
  option('will content-type', '--will-content-type TYPE', 'What the payload of the will is'),
  option('will payload-format-indicator', '--will-payload-format-indicator 0|1', '1: the will is text in UTF-8', YES_NO),
]

const PUB: readonly Option[] = [
  option('topic', '-t --topic TOPIC', 'Topic'),
  option('message', '-m --message TEXT', 'Payload'),
  option('file', '-f --file FILE', 'The file is the payload'),
  option('stdin', '-s --stdin --stdin-file', 'Standard input is the payload'),
  option('lines', '-l --lines --stdin-line', 'Each line of standard input is a message'),
  option('empty', '-n --null-message', 'An empty payload; with -r it removes the retained message'),
  option('qos', '-q --qos QOS', 'Default 0', QOS),
  option('retain', '-r --retain', 'The broker keeps it for later subscribers'),
  option('repeat', '--repeat COUNT', 'Publish it so many times', { from: 1, to: UINT32.to }),
  option('repeatDelay', '--repeat-delay SECONDS', 'Time between them', { from: 0, to: DAY_SECONDS }),
  option('publish user-property', '--user-property -up NAME=VALUE', 'May be repeated', 'properties'),
  option('publish message-expiry-interval', '--message-expiry-interval --expiry -e SECONDS', 'Nobody gets it after so long', UINT32),
  option('publish response-topic', '--response-topic -rt TOPIC', 'Where an answer is expected'),
  option('publish correlation-data', '--correlation-data -cd TEXT', 'What an answer repeats'),
  option('publish content-type', '--content-type -ct TYPE', 'What the payload is'),
  option('publish payload-format-indicator', '--payload-format-indicator -pf 0|1', '1: the payload is text in UTF-8', YES_NO),
  option('publish topic-alias', '--topic-alias -ta NUMBER', 'Number that stands for the topic', { from: 1, to: 65_535 }),
]

const SUB: readonly Option[] = [
  option('topic', '-t --topic FILTER', 'Topic or filter; may be repeated', 'list'),
  option('unsubscribe', '-U --unsubscribe FILTER', 'End an earlier subscription of the session; may be repeated', 'list'),
  option('qos', '-q --qos QOS', 'Highest QoS of what comes (default 0)', QOS),
  option('keep', '-c --disable-clean-session --no-clean', 'Keep the session when the command ends; takes -i'),
  option('count', '-C COUNT', 'End after so many messages', { from: 1, to: UINT32.to }),
  option('wait', '-W SECONDS', 'End after so long; fails when -C has not been reached', { from: 1, to: UINT32.to }),
  option('subscribeOnly', '-E', 'End when the subscriptions are made'),
  option('verbose', '-v --verbose', 'Show the topic before the payload'),
  option('format', '-F --format FORMAT', 'Such as "%I %t %p"; see below'),
  option('output', '-o --output FORM', 'json: one object on each line', ['text', 'json']),
  option('raw', '--raw', 'Payloads byte by byte, also those that steer a terminal'),
  option('noNewline', '-N', 'No line break after a message'),
  option('noRetained', '-R', 'Do not show retained messages'),
  option('retainedOnly', '--retained-only', 'Show only retained messages'),
  option('noLocal', '--no-local -nl', 'Not what this client publishes itself'),
  option('retainAsPublished', '--retain-as-published -rap', 'Messages say whether they were published as retained ones'),
  option('retainHandling', '--retain-handling -rh WHEN', 'Retained messages: always (default), new (with a new subscription), never', [
    'always',
    'new',
    'never',
    '0',
    '1',
    '2',
  ]),
  option('subscribe subscription-identifier', '--subscription-identifier -si NUMBER', 'Messages name the subscription by it', {
    from: 1,
    to: 268_435_455,
  }),
  option('subscribe user-property', '--user-property -up NAME=VALUE', 'May be repeated', 'properties'),
]

export const optionsOf = (command: 'pub' | 'sub'): readonly Option[] => [...(command === 'pub' ? PUB : SUB), ...CONNECTION]

const HELP = option('help', '--help')
/** Mosquitto's `-D PACKET PROPERTY VALUE`. A user property has both a name and a value. */
const PROPERTY: Option = { ...option('property', '-D --property'), arity: ([, property]) => (property === 'user-property' ? 4 : 3) }

/** Parses the options of `pub`, `sub` or `bench`. Returns 'help' for `--help`, and throws a usage error for invalid arguments. */
export function parseClientArgs(words: readonly string[], options: readonly Option[]): ParsedArgs | 'help' {
  const tokens = tokenize(words, [...options, HELP, PROPERTY]).map((token) => resolveProperty(token, options))
  const args = new ParsedArgs(tokens, (name) => suggestOption(name, options))
  if (args.has('help')) return 'help'
  const [stray] = args.positionals
  if (stray !== undefined) throw usageError(`unexpected argument '${stray}': every value follows an option, as in -t TOPIC`)
  if (args.error !== undefined) throw usageError(args.error)
  return args
}

/** Replaces `-D PACKET PROPERTY` with the option whose key is 'PACKET PROPERTY'. */
function resolveProperty(token: Token, options: readonly Option[]): Token {
  if (token.kind !== 'option' || token.option !== PROPERTY) return token
  const key = token.values.slice(0, 2).join(' ')
  const target = options.find((candidate) => candidate.key === key && key.includes(' '))
  const hasValue = token.values.length === PROPERTY.arity?.(token.values) && target?.type !== 'flag'
  return { kind: 'option', name: `-D ${key}`, option: target, values: hasValue ? [token.values.slice(2).join('=')] : [] }
}

export const qosOf = (args: ParsedArgs, key: string): Qos => Number(args.text(key) ?? 0) as Qos

export const usageError = (message: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, message)
