// SPDX-License-Identifier: Apache-2.0
// Declares tenants. Requests change their state through the suspend routes, and a resource file never deletes one.
import * as z from 'zod'
import { SCHEMA } from '#base/config/schema'
import { ERROR_CODES } from '#base/error-code'
import { TENANT_NAME, TENANT_NAME_EXPECTED } from '#base/tenant-name'
import { JSON_VALUE, TIME } from '../http/route.ts'
import { tableKeys } from './fields.ts'
import { resource } from './resource.ts'

export const TENANTS = resource({
  name: 'tenants',
  noun: 'tenant',
  id: 'Tenant',
  path: '/tenants',
  tag: 'Tenants',
  key: {
    name: z
      .string()
      .regex(TENANT_NAME, `expected ${TENANT_NAME_EXPECTED}`)
      .describe('Name of the tenant: lower-case letters, digits and "-".'),
  },
  settings: {
    state: z
      .enum(['active', 'suspended'])
      .default('active')
      .describe("A suspended tenant's clients are refused, and its connectors paused."),
    settings: z
      .record(z.string(), JSON_VALUE)
      .default({})
      .meta({
        ...tableKeys(SCHEMA.entries.tenant.columns, 'name'),
        description: 'Keys of a [[tenant]] table. Replies give sizes in bytes.',
        examples: [{ connections: 5000, byte_rate: '10MiB' }],
      }),
  },
  state: {
    state: z.enum(['active', 'suspended', 'deleting']),
    id: z.number().int().describe('Never reused. Lists of logs and groups show it.'),
    createdAt: TIME,
  },
  options: { confirm: z.string().describe("The tenant's name again.") },
  isNeverPruned: true,
  role: 'admin',
  risk: 'both',
  operations: {
    list: { summary: 'List the tenants other than `default`', tenancy: 'aware', isPaged: true },
    show: { summary: 'Show a tenant', tenancy: 'aware', failures: [ERROR_CODES.conflict] },
    create: {
      summary: 'Create a tenant',
      omit: ['state'],
      example: { name: 'acme' },
      ctl: { operands: 'settings', example: 'acme connections=5000' },
    },
    put: { summary: 'Create a tenant, or replace its settings', omit: ['state'], ctl: { operands: 'settings' } },
    update: {
      summary: 'Create a tenant, or change some of its settings; null, unlimited or none removes one',
      omit: ['state'],
      isUpsert: true,
      ctl: { operands: 'settings', example: 'acme connections=5000' },
    },
    delete: {
      summary: 'Delete a tenant with all its data; it is listed as `deleting` until that is erased',
      risk: 'data-loss',
      query: ['confirm'],
    },
  },
  ctl: { task: 'Access', columns: ['NAME name', 'STATE state', 'CREATED createdAt time', 'SETTINGS settings'] },
})
