// SPDX-License-Identifier: Apache-2.0
// Finds the variables from which other brokers' images take their logins. They are reported, but neither applied nor refused (D-2947).
import { type Environment, referencesIn } from '../secret/reference.ts'
import type { LoadedConfig } from './load.ts'

const BROKER = /^(DOCKER_)?(RABBITMQ|LAVINMQ|KAFKA|REDPANDA|MOSQUITTO|MQTT|EMQX|VERNEMQ|HIVEMQ|NANOMQ|ROCKETMQ|ACTIVEMQ|ARTEMIS)_/

/** Keys of certificates, and the addresses that Kubernetes injects for a Service such as kafka-users. */
const NO_LOGIN = /_(KEY|TRUST)_?STORE_|_(KEY|CERTIFICATE)_PASSWORD|_SERVICE_HOST$|_PORT(_|$)/

/** The first match gives the advice. */
const REPLACEMENTS: readonly (readonly [name: RegExp, advice: string])[] = [
  [/_DASHBOARD__DEFAULT_(USERNAME|PASSWORD)$/, 'the console has the operator admin, with ROBUSTMQ_ADMIN__PASSWORD'],
  [/_DEFAULT_VHOST$/, 'set ROBUSTMQ_AMQP__VIRTUAL_HOSTS'],
  [/_DEFINITIONS(_FILE)?$/, 'set ROBUSTMQ_AMQP__DEFINITIONS_FILE'],
  [/_ALLOW_ANONYMOUS$/, 'set ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS'],
  [
    /_(USER(NAME)?S?|PASS(WORDS?|WD)?|JAAS|AUTHENTICATION)(_|$)/,
    'set ROBUSTMQ_DEFAULT_USER and ROBUSTMQ_DEFAULT_PASSWORD, or give [[security.users]]',
  ],
]

/** Options for the Java or Erlang VM that carry logins, by their value. */
const VM_OPTIONS: typeof REPLACEMENTS = [
  [/java\.security\.auth\.login\.config|\bdefault_(user|pass)\b/, 'give [[security.users]]'],
  [/\bload_definitions\b/, 'set ROBUSTMQ_AMQP__DEFINITIONS_FILE'],
]

/** One line for each kind of variable. Values are never shown. */
export function foreignCredentialWarnings(loaded: LoadedConfig, environment: Environment): readonly string[] {
  const byAdvice = new Map<string, readonly string[]>()
  for (const [name, value] of Object.entries(environment)) {
    if (!value || !BROKER.test(name) || NO_LOGIN.test(name)) continue
    const [, advice] = VM_OPTIONS.find(([pattern]) => pattern.test(value)) ?? REPLACEMENTS.find(([pattern]) => pattern.test(name)) ?? []
    if (advice !== undefined && !isCarriedOver(loaded, name, value)) byAdvice.set(advice, [...(byAdvice.get(advice) ?? []), name])
  }
  return Array.from(byAdvice, ([advice, names]) => `ignoring another broker's ${names.toSorted().join(', ')}: ${advice}`)
}

/** Whether the configuration repeats the variable's value, or refers to the variable. */
function isCarriedOver({ config, settings }: LoadedConfig, name: string, value: string): boolean {
  if (name.endsWith('_VHOST')) return value === '/' || config.amqp.virtualHosts.includes(value)
  const column = /_USER(NAME)?S?$/.test(name) ? 'userName' : 'password'
  if (!name.includes('_DASHBOARD_') && config.security.users.some((user) => user[column] === value)) return true
  const resolved = Array.from(settings.values(), ({ written, writtenCells }) => [written, writtenCells])
  return referencesIn(JSON.stringify([resolved, config.connector, config.link])).some((reference) => reference.name === name)
}
