// SPDX-License-Identifier: Apache-2.0
// Commands that manage tenants. Other commands act inside a tenant with --tenant.
import { TENANTS } from '#contract/resource/tenants'
import { type Command, columns, command, operand, option, riskyCommand } from '../command.ts'
import { resourceCommand } from '../resource-commands.ts'

const NAME = operand('NAME', 'path.name', 'Name of the tenant')

const USAGE_COLUMNS = columns('QUOTA name', 'USED used number', 'LIMIT limit number', 'REFUSALS refusals number')

export const TENANT_COMMANDS: readonly Command[] = [
  ...(['create', 'put', 'update'] as const).map((operation) => resourceCommand(TENANTS, operation, { types: { settings: 'changes' } })),
  command('tenants usage', 'GET /tenants/{name}/usage', "Show a tenant's use of its quotas, and its alarms", {
    operands: [NAME],
    shows: 'usage',
    columns: USAGE_COLUMNS,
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
