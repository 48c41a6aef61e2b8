// SPDX-License-Identifier: Apache-2.0
// The options of `robustmq pub` and `sub`. Names follow mosquitto_pub and mosquitto_sub, with those of mqttx as aliases.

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
  option('id', '-i --id --client-id ID', 'Client id (default: random)'),
  option('idPrefix', '-I --id-prefix PREFIX', 'Use PREFIX and the process id as the client id'),
  option('username', '-u --username NAME', 'User name'),
  option('password', '-P --pw --password PASSWORD', 'Password; prompted for on a terminal if only -u is given'),
  option(
    'connect authentication-method',
    '--auth-method METHOD',
    'Enhanced authentication: SCRAM-SHA-256 and SCRAM-SHA-512 prove the password without sending it',
  ),
  option('connect authentication-data', '--auth-data TEXT', 'Initial Authentication Data for other methods'),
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
  option('cafile', '--cafile --ca FILE', 'Use TLS and verify the broker against this CA certificate'),
  option('capath', '--capath DIRECTORY', 'Use TLS and verify the broker against the CA certificates in a directory'),
  option('tlsVersion', '--tls-version VERSION', 'Use TLS of at least this version: tlsv1.3, tlsv1.2 (default) or tlsv1.1', [
    'tlsv1.3',
    'tlsv1.2',
    'tlsv1.1',
  ]),
  option('cert', '--cert FILE', 'Client certificate'),
  option('key', '--key FILE', 'Client private key'),
  option('insecure', '--insecure', 'Use TLS, and accept any certificate'),
  option('connect session-expiry-interval', '-x --session-expiry-interval -se SECONDS', 'Session Expiry Interval', UINT32),
  option('connect user-property', '--connect-user-property NAME=VALUE', 'CONNECT User Property; may be repeated', 'properties'),
  option('connect receive-maximum', '--receive-maximum COUNT', 'Maximum unacknowledged incoming messages', {
    from: 1,
    to: 65_535,
  }),
  option('connect maximum-packet-size', '--maximum-packet-size BYTES', 'Largest packet that the broker may send', {
    from: 1,
    to: UINT32.to,
  }),
  option('will topic', '--will-topic TOPIC', 'Topic of the will message'),
  option('will payload', '--will-payload --will-message TEXT', 'Will payload'),
  option('will qos', '--will-qos QOS', 'Will QoS', QOS),
  option('will retain', '--will-retain', 'Retain the will message'),
  option('will will-delay-interval', '--will-delay-interval SECONDS', 'Will Delay Interval', UINT32),
  option('will user-property', '--will-user-property NAME=VALUE', 'Will User Property; may be repeated', 'properties'),
  option('will message-expiry-interval', '--will-message-expiry-interval SECONDS', 'Will Message Expiry Interval', UINT32),
  option('will response-topic', '--will-response-topic TOPIC', 'Will Response Topic'),
  option('will correlation-data', '--will-correlation-data TEXT', 'Will Correlation Data'),
  option('will content-type', '--will-content-type TYPE', 'Will Content Type'),
  option('will payload-format-indicator', '--will-payload-format-indicator 0|1', '1: the will is UTF-8 text', YES_NO),
]

const PUB: readonly Option[] = [
  option('topic', '-t --topic TOPIC', 'Topic'),
  option('message', '-m --message TEXT', 'Payload'),
  option('file', '-f --file FILE', 'Read the payload from a file'),
  option('stdin', '-s --stdin --stdin-file', 'Read the payload from standard input'),
  option('lines', '-l --lines --stdin-line', 'Each line of standard input is a message'),
  option('empty', '-n --null-message', 'An empty payload; with -r it removes the retained message'),
  option('qos', '-q --qos QOS', 'Default 0', QOS),
  option('retain', '-r --retain', 'Retain the message'),
  option('repeat', '--repeat COUNT', 'Number of times to publish the message', { from: 1, to: UINT32.to }),
  option('repeatDelay', '--repeat-delay SECONDS', 'Delay between repeats', { from: 0, to: DAY_SECONDS }),
  option('publish user-property', '--user-property -up NAME=VALUE', 'User Property; may be repeated', 'properties'),
  option('publish message-expiry-interval', '--message-expiry-interval --expiry -e SECONDS', 'Message Expiry Interval', UINT32),
  option('publish response-topic', '--response-topic -rt TOPIC', 'Response Topic'),
  option('publish correlation-data', '--correlation-data -cd TEXT', 'Correlation Data'),
  option('publish content-type', '--content-type -ct TYPE', 'Content Type'),
  option('publish payload-format-indicator', '--payload-format-indicator -pf 0|1', '1: the payload is UTF-8 text', YES_NO),
  option('publish topic-alias', '--topic-alias -ta NUMBER', 'Topic Alias', { from: 1, to: 65_535 }),
]

const SUB: readonly Option[] = [
  option('topic', '-t --topic FILTER', 'Topic or filter; may be repeated', 'list'),
  option('filterOut', '-T --filter-out FILTER', 'Ignore messages that match; may be repeated', 'list'),
  option('unsubscribe', '-U --unsubscribe FILTER', 'Remove a subscription from the session; may be repeated', 'list'),
  option('qos', '-q --qos QOS', 'Maximum QoS (default 0)', QOS),
  option('keep', '-c --disable-clean-session --no-clean', 'Use a persistent session; requires -i'),
  option('count', '-C COUNT', 'Exit after COUNT messages', { from: 1, to: UINT32.to }),
  option('wait', '-W SECONDS', 'Exit after SECONDS; fails if -C was not reached', { from: 1, to: UINT32.to }),
  option('subscribeOnly', '-E', 'Exit once the subscriptions are acknowledged'),
  option('verbose', '-v --verbose', 'Show the topic before the payload'),
  option('format', '-F --format FORMAT', 'Such as "%I %t %p"; see below'),
  option('output', '-o --output FORM', 'json: one object on each line', ['text', 'json']),
  option('raw', '--raw', 'Print payloads unchanged, including control characters'),
  option('noNewline', '-N', 'No line break after a message'),
  option('noRetained', '-R', 'Do not show retained messages'),
  option('retainedOnly', '--retained-only', 'Show only retained messages'),
  option('removeRetained', '--remove-retained', 'Remove the retained messages that are shown; with --retained-only, exit afterwards'),
  option('noLocal', '--no-local -nl', 'Do not receive messages published by this client'),
  option('retainAsPublished', '--retain-as-published -rap', 'Keep the retain flag as it was published'),
  option('retainHandling', '--retain-handling -rh WHEN', 'Retained messages: always (default), new (with a new subscription), never', [
    'always',
    'new',
    'never',
    '0',
    '1',
    '2',
  ]),
  option('subscribe subscription-identifier', '--subscription-identifier -si NUMBER', 'Subscription Identifier', {
    from: 1,
    to: 268_435_455,
  }),
  option('subscribe user-property', '--user-property -up NAME=VALUE', 'User Property; may be repeated', 'properties'),
]

const LOGGING: readonly Option[] = [
  option('debug', '-d --debug', 'Print a line for each packet'),
  option('quiet', '--quiet', 'Print no error messages, except for invalid usage'),
]

export const optionsOf = (command: 'pub' | 'sub'): readonly Option[] => [...(command === 'pub' ? PUB : SUB), ...CONNECTION, ...LOGGING]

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
