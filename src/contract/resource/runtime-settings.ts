// SPDX-License-Identifier: Apache-2.0
// Declares the runtime overrides of the configuration. They are one item, because some keys are valid only together.
import * as z from 'zod'
import { JSON_VALUE } from '../http/route.ts'
import { resource } from './resource.ts'

export const RUNTIME_SETTINGS = resource({
  name: 'config',
  noun: 'runtime configuration',
  id: 'RuntimeSettings',
  path: '/config/overrides',
  tag: 'Configuration',
  key: {},
  settings: { values: z.record(z.string(), JSON_VALUE).default({}).describe('By key, a value as in the configuration file.') },
  role: 'admin',
  risk: 'both',
  operations: { show: { summary: 'Show the runtime overrides', role: 'admin' } },
  ctl: { task: 'Cluster' },
})
