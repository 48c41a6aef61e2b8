// SPDX-License-Identifier: Apache-2.0
// The command that reads the audit log.
import { AUDIT_APIS } from '#contract/client/audit'
import { type Command, columns, command, option } from '../command.ts'

export const AUDIT_COMMANDS: readonly Command[] = [
  command('audit list', 'GET /audit', 'List audit entries, newest first; -o json adds the settings', {
    shows: 'pages',
    options: [
      option('from TIME', 'query.from', 'Only entries since TIME, such as 2026-01-31T09:30:00Z or now-2h'),
      option('to TIME', 'query.to', 'Only entries before TIME'),
      option('actor NAME', 'query.actor', 'Only this operator or user; "key NAME" for an API key'),
      option('api NAME', 'query.api', 'Only requests to this API', AUDIT_APIS),
      option('action TEXT', 'query.action', 'Only actions that contain TEXT, such as DELETE or login'),
      option('summary TEXT', 'query.summary', 'Only actions whose description contains TEXT, such as purge'),
      option('target TEXT', 'query.target', 'Only targets that contain TEXT'),
      option('outcome NAME', 'query.outcome', 'Only this outcome, such as done, unknown or not-permitted'),
    ],
    columns: columns(
      'TIME time time',
      'TENANT tenant',
      'ACTOR actor',
      'ADDRESS address',
      'NODE node',
      'ACTION action',
      'TARGET target',
      'OUTCOME outcome',
      'COUNT count number',
    ),
  }),
]
