// SPDX-License-Identifier: Apache-2.0
// `robustmq import mosquitto`: translates mosquitto.conf and the files that it names into one configuration (D-1300).

import { formatTable, formatTables } from '../../text/toml.ts'
import type { Translation } from '../report.ts'
import { plural } from '../report.ts'
import { translateAcls } from './acl-file.ts'
import { translateBridges } from './bridges.ts'
import { parseConf } from './conf-file.ts'
import { translateLimits } from './limits.ts'
import { translateListeners } from './listeners.ts'
import { translateUsers } from './password-file.ts'
import type { SourceFiles } from './source-files.ts'

/** Why an option is not imported, by its name. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [/^(persistence_|autosave_)/, 'RobustMQ stores its data under data_path; copy retained messages with robustmq import retained'],
  [/^(log_|connection_messages)/, 'RobustMQ logs to standard error; see [log]'],
  [/^(user|pid_file)$/, 'this is up to the service manager'],
  [/^(plugin|auth)_opt_/, 'plugins are not supported; see [authentication]'],
  [/^(acl_file|password_file|allow_anonymous)$/, 'it applies to no imported listener that admits clients'],
  [/^(cafile|capath|crlfile)$/, 'only cafile and crlfile are used, and only with require_certificate; put intermediates in certfile'],
  [/^include_dir$/, 'Mosquitto ignores it outside the main file'],
  [/^local_/, 'bridges need no local session or login'],
  [/^restart_timeout$/, 'a bridge reconnects after 1 second, and backs off up to a minute'],
  [/^bridge_alpn$/, 'a remote broker that needs ALPN, such as AWS IoT on port 443, refuses the bridge; use its port 8883'],
  [/^upgrade_outgoing_qos$/, 'subscribers and bridges get a message at no higher QoS than it was published with'],
]

const reasonFor = (name: string): string => REASONS.find(([pattern]) => pattern.test(name))?.[1] ?? 'there is no equivalent setting'

export function importMosquitto(source: SourceFiles): Translation | undefined {
  const conf = parseConf(source)
  if (source.report.errors > 0) return undefined
  const listeners = translateListeners(conf, source)
  const users = translateUsers(listeners, source)
  const isRestricted = listeners.length === 0 || listeners.some(({ aclFile, isLocked }) => aclFile !== undefined || isLocked)
  const rules = isRestricted ? translateAcls(listeners, source) : []
  const connectors = translateBridges(conf.bridges, source)
  const { mqtt, offline } = translateLimits(conf.broker, listeners)
  const hasDefault = listeners.some(({ scope }) => scope === conf.defaultListener)
  conf.defaultListener.reportRest(hasDefault ? reasonFor : () => 'no listener line precedes it in its file')
  for (const scope of [conf.broker, ...conf.listeners, ...conf.bridges]) scope.reportRest(reasonFor)

  const isAnonymous = listeners.length > 0 && listeners.every(({ allowsAnonymous }) => allowsAnonymous)
  const toml = [
    '# Imported from Mosquitto. The [[listener]] tables replace the default listeners of [mqtt].\n',
    formatTable('[mqtt]', { tcp_port: 0, tls_port: 0, ws_port: 0, wss_port: 0, ...mqtt }),
    Object.values(offline).some((value) => value !== undefined) ? formatTable('[mqtt_offline_message]', offline) : '',
    formatTables(
      'listener',
      listeners.map(({ table, allowsAnonymous }) => ({
        ...table,
        allow_anonymous: allowsAnonymous === isAnonymous ? undefined : allowsAnonymous,
      })),
    ),
    // Mosquitto keeps a client's order across all topics and QoS levels. With `inherit`, tables that are added later still apply.
    formatTables('topic', [{ filter: '#', inherit: true, order_by: [] }]),
    formatTables('connector', connectors),
    // Mosquitto's subscribers cannot read history, and its sessions belong to no user.
    formatTable('[security]', {
      allow_anonymous: isAnonymous,
      allow_replay: false,
      bind_sessions: false,
      ...(isRestricted && { acl_default: 'deny', denied_subscribe: 'filter', denied_will: 'ignore' }),
    }),
    formatTables('security.acl', rules),
    formatTables(
      'security.users',
      [...users].map(([name, user]) => ({
        user_name: name,
        password_hash: user.hash,
        listeners: user.listeners.length === listeners.length ? undefined : user.listeners,
      })),
    ),
  ].join('')
  const counts = [
    plural(listeners.length, 'listener'),
    plural(users.size, 'user'),
    plural(rules.length, 'ACL rule'),
    plural(connectors.length, 'connector'),
  ]
  return { toml, summary: counts.join(', ') }
}
