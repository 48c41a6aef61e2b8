// SPDX-License-Identifier: Apache-2.0
// The admin route that imports a RabbitMQ definitions file. The whole file is validated before the first change, and every change is
// idempotent, so an interrupted import can be repeated.

import * as z from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, tenantRoute } from '#contract/http/route'
import { unsupportedProtection } from '#contract/http/unsupported-protection'
import { AmqpError } from '../../codec/amqp-error.ts'
import { validateVhost } from '../../topology/virtual-hosts.ts'
import { type AdminDeps, CHANGE, COUNT, checkField } from '../common-admin.ts'
import { type Definitions, parseDefinitions } from './file-admin.ts'
import { OPERATOR_POLICY, PolicyPlan } from './policy-plan.ts'
import { ImportReport } from './report.ts'
import { TopologyPlan } from './topology-plan.ts'
import { type ImportOrigin, UserPlan } from './user-plan.ts'
import { VhostPlan } from './vhost-plan.ts'

export const DEFINITIONS_BYTES_MAX = 64 * 1024 * 1024
const FIRST_USERS = 'the file creates the first users, so passwords are checked from then on. Decide about anonymous clients'

const QUERY = z.object({
  dryRun: FLAG_PARAM.optional().describe('Validate and report without changing anything.'),
  vhost: z.string().default('/').describe('The virtual host of the entries that name none.'),
  skipUsers: FLAG_PARAM.optional().describe('Import no users or permissions.'),
  allowAnonymous: FLAG_PARAM.optional().describe('Required with the first users: whether anonymous clients may still connect.'),
})

const BODY = z.unknown().meta({ type: 'object', description: 'The definitions file.', examples: [{ queues: [{ name: 'invoices' }] }] })

const REPORT = z.object({
  data: z.array(z.object({ kind: z.string(), new: COUNT, existing: COUNT, skipped: COUNT })),
  warnings: z.array(z.string()).describe('Everything that was left out or narrowed.'),
  effects: EFFECTS,
})

export function importRoute(deps: AdminDeps): ApiRoute {
  return tenantRoute(
    {
      ...CHANGE,
      role: 'admin',
      method: 'post',
      path: '/amqp/definitions',
      summary: 'Import a RabbitMQ definitions file',
      query: QUERY,
      body: BODY,
      hasRawBody: true,
      bodyBytesMax: DEFINITIONS_BYTES_MAX,
      reply: REPORT,
      risk: 'both',
      preview: 'handler',
    },
    ({ query, body, isAbandoned }) => {
      if (!deps.topology.vhosts.has(query.vhost)) checkField('query.vhost', () => validateVhost({ name: query.vhost }))
      return importDefinitions(deps, body as Buffer, { ...query, isAbandoned })
    },
  )
}

export interface ImportOptions extends z.output<typeof QUERY> {
  /** Every entry goes to `vhost`, whichever it names, and the file's list of virtual hosts is ignored. */
  readonly isSingleVhost?: boolean
  readonly isAbandoned?: () => boolean
  readonly origin?: ImportOrigin
}

export const importDefinitions = (deps: AdminDeps, bytes: Buffer, options: ImportOptions): Promise<z.input<typeof REPORT>> =>
  deps.imports.run(() => runImport(deps, bytes, options))

async function runImport(deps: AdminDeps, bytes: Buffer, options: ImportOptions): Promise<z.input<typeof REPORT>> {
  const report = new ImportReport(options.isAbandoned)
  const given = await parseDefinitions(bytes, options.vhost, deps.share, report)
  const parsed = options.isSingleVhost ? movedTo(options.vhost, given) : given
  const file = options.skipUsers ? { ...parsed, users: [], permissions: [], topic_permissions: [] } : parsed
  report.counts.users.skipped = parsed.users.length - file.users.length
  warnOfParameters(file, report)
  const { users, policies, apply } = await planImport(deps, file, report, options.origin)
  // That API has no report in which to say what was left out.
  const [protection] = report.ignoredProtections
  if (options.origin === 'management' && protection !== undefined) throw unsupportedProtection(protection)
  if (users.createsFirstUser && options.allowAnonymous === undefined) {
    if (!options.dryRun)
      throw new PlatformError(
        ERROR_CODES.conflict,
        `${FIRST_USERS}: send the request again with "allowAnonymous" set to true or false in the query`,
      )
    report.warn('users', `${FIRST_USERS} when you import it`)
  }
  const effects = [...(await policies.effects()), ...(await users.effects(options.allowAnonymous))]
  if (options.dryRun) report.warn('dry run', 'nothing was changed')
  else {
    await apply(options.allowAnonymous)
    await deps.managedSecurity.applyOnOthers()
  }
  return { data: Object.entries(report.counts).map(([kind, counts]) => ({ kind, ...counts })), warnings: [...report.warnings], effects }
}

/**
 * Validates the entries, and changes nothing until `apply` is called. At startup, a queue or exchange that exists with other settings is
 * skipped, so that the node starts.
 */
export async function planImport(deps: AdminDeps, file: Definitions, report: ImportReport, origin: ImportOrigin = 'admin') {
  const vhosts = new VhostPlan(deps, report)
  const policies = new PolicyPlan(deps, file, report)
  await vhosts.validate(file.vhosts, vhostsNamedIn(file, policies))
  const topology = new TopologyPlan(deps, file, report, (vhost) => vhosts.defaultTypeOf(vhost), origin === 'startup')
  const users = new UserPlan(deps, file, report, origin)
  await policies.validate()
  await topology.validate()
  await users.validate()
  report.throwIfRefused()
  report.throwIfAbandoned()
  const apply = async (allowAnonymous?: boolean): Promise<void> => {
    await vhosts.apply().catch(interrupted)
    await policies.apply(() => topology.apply()).catch(interrupted)
    await users.apply(allowAnonymous).catch(interrupted)
  }
  return { users, policies, apply }
}

function movedTo(vhost: string, file: Definitions): Definitions {
  const move = (entry: object): object => ('vhost' in entry ? { ...entry, vhost } : entry)
  return { ...file, ...Object.fromEntries(Object.entries(file).map(([section, entries]) => [section, entries.map(move)])), vhosts: [] }
}

function* vhostsNamedIn(file: Definitions, policies: PolicyPlan): Iterable<string> {
  for (const entries of [file.exchanges, file.queues, file.bindings, file.permissions, file.topic_permissions])
    for (const { vhost } of entries) yield vhost
  yield* policies.vhosts
}

/** Names parameters without their values, which can hold passwords. */
export function warnOfParameters({ parameters, global_parameters }: Definitions, report: ImportReport): void {
  for (const { component, name, vhost } of parameters)
    if (component !== OPERATOR_POLICY) report.warn(`${component} '${name}' in vhost '${vhost}'`, 'not imported')
  for (const { name } of global_parameters) report.warn(`global parameter '${name}'`, 'not imported')
}

function interrupted(error: unknown): never {
  if (!isPlatformError(error) && !(error instanceof AmqpError)) throw error
  const code = error instanceof AmqpError ? ERROR_CODES.conflict : error.code
  throw new PlatformError(code, `the import stopped partway; repeat it to create the rest: ${error.message}`)
}
