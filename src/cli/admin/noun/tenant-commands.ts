// SPDX-License-Identifier: Apache-2.0
// Commands that manage tenants. Other commands act inside a tenant with --tenant.
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'

const NAME = operand('NAME', 'path.name', 'Name of the tenant: lower-case letters, digits and "-"')

const USAGE_COLUMNS = columns('QUOTA name', 'USED used number', 'LIMIT limit number', 'REFUSALS refusals number')
const ITEM = itemForm('id state createdAt')
const SETTINGS = { ...operand('KEY=VALUE...', 'body.settings', 'Keys of a [[tenant]] table', 'changes'), isOptional: true }

export const TENANT_COMMANDS: readonly Command[] = [
  command('tenants list', 'GET /tenants', 'List the tenants other than default', {
    shows: 'pages',
    columns: columns('NAME name', 'STATE state', 'CREATED createdAt time', 'SETTINGS settings'),
  }),
  command('tenants show', 'GET /tenants/{name}', 'Show a tenant', { operands: [NAME] }),
  command('tenants usage', 'GET /tenants/{name}/usage', "Show a tenant's use of its quotas, and its alarms", {
    operands: [NAME],
    shows: 'usage',
    columns: USAGE_COLUMNS,
  }),
  riskyCommand('tenants create', 'POST /tenants', 'Create a tenant: tenants create acme connections=5000', {
    operands: [{ ...NAME, key: 'body.name' }, SETTINGS],
    item: ITEM,
  }),
  riskyCommand('tenants update', 'PATCH /tenants/{name}', 'Create a tenant or change its settings: tenants update acme connections=5000', {
    item: ITEM,
    operands: [
      NAME,
      {
        ...operand('KEY=VALUE...', 'body.settings', 'Keys of a [[tenant]] table; unlimited or none removes a key', 'changes'),
        isOptional: true,
      },
    ],
  }),
  riskyCommand('tenants put', 'PUT /tenants/{name}', 'Create a tenant or replace all its settings', {
    item: ITEM,
    operands: [NAME, SETTINGS],
  }),
  riskyCommand(
    'tenants suspend',
    'PUT /tenants/{name}/suspend',
    "Disconnect a tenant's clients and pause its connectors; its data on disk is kept",
    {
      operands: [NAME],
      done: 'tenant {name} is suspended',
    },
  ),
  riskyCommand('tenants resume', 'DELETE /tenants/{name}/suspend', 'Resume a suspended tenant', {
    operands: [NAME],
    done: 'tenant {name} is resumed',
  }),
  riskyCommand('tenants delete', 'DELETE /tenants/{name}', 'Delete a tenant, and wait until all its data is erased', {
    operands: [NAME],
    options: [
      option('confirm NAME', 'query.confirm', "The tenant's name again; required unless --dry-run is given"),
      option('dry-run', 'local.dryRun', 'Only show what would be erased'),
    ],
    shows: 'erasure',
    columns: USAGE_COLUMNS,
  }),
]
