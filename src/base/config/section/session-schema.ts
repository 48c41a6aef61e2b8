// SPDX-License-Identifier: Apache-2.0
// The keys of [mqtt] that choose where persistent sessions are kept.
import { choice, optional, size, tables, texts } from '../key.ts'
import { whenChanged, whenLowered, whenSetTo } from '../key-risk.ts'

const STORAGES = ['disk', 'memory'] as const
const NAMES = { pattern: /^(?:[^\0*]{1,65535}\*?|\*)$/, expected: 'a name, or the start of one followed by "*"' }

export const SESSION_STORAGE = {
  sessionStorage: choice({
    default: 'disk',
    values: STORAGES,
    reload: true,
    risk: whenSetTo('memory', 'backlog-loss', 'sessions that connect from now on lose their subscriptions and backlogs with their broker'),
    text: 'Where persistent sessions keep their subscriptions and cursors, unless a [[mqtt.session]] table matches. "memory" writes neither, and loses the session with the process that holds it.',
  }),
  memorySessionsBytes: size({
    default: '64MiB',
    min: '1KiB',
    max: '1TiB',
    reload: true,
    risk: whenLowered('backlog-loss', 'offline memory sessions end sooner'),
    text: 'Memory for offline memory sessions, per process. Beyond it, the session that has been offline longest ends.',
  }),
}

export const SESSION_RULES = tables(
  'Session storage by client. The first table whose conditions all match applies when a client connects.',
  {
    users: optional(texts({ example: ['probes'], ...NAMES, text: 'User names. A trailing * matches any suffix.' })),
    clientIds: optional(texts({ example: ['probe-*'], ...NAMES, text: 'Client ids. A trailing * matches any suffix.' })),
    listeners: optional(
      texts({
        example: ['ws'],
        pattern: /^[^\0*]+$/,
        expected: 'the name of a listener',
        text: 'Names of [[listener]] tables, or tcp, tls, ws, wss and quic for the listeners of [mqtt].',
      }),
    ),
    storage: choice({ example: 'memory', values: STORAGES, text: 'Overrides mqtt.session_storage.' }),
  },
  { reload: true, risk: whenChanged('backlog-loss', 'further sessions may be kept in memory, and be lost with their broker') },
)
