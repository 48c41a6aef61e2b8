// SPDX-License-Identifier: Apache-2.0
// Derives the admin routes of a resource from its declaration and its binding.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { maskSettings } from '#base/secret/mask-settings'
import { isJsonObject } from '#base/text/json'
import { EFFECTS } from '../http/preview.ts'
import {
  type ApiRoute,
  type AuditDetails,
  type Caller,
  type Condition,
  hasMember,
  listOf,
  type Plan,
  pageOf,
  plannedRoute,
  RequestProblem,
  type RouteRequest,
  route,
} from '../http/route.ts'
import { type Binding, type BoundResource, preconditionOf, StaleItem } from './binding.ts'
import { describeItem, etagOf, itemFieldsOf, keyFieldsOf, pick, withoutSecrets } from './item.ts'
import { asQuery, fieldsOf, innerOf, itemPathOf, mapShape, operationsOf, select, withoutDefault } from './operation-fields.ts'
import type { Fields, Operation, OperationName, Resource } from './resource.ts'

/** Each failed attempt means that another writer succeeded. */
const ATTEMPTS_MAX = 32

type Request = RouteRequest<Fields | undefined, Fields | undefined, Fields | undefined>

export function resourceRoutes<R extends Resource, Stored>(resource: R, binding: Binding<R, Stored>): readonly ApiRoute[] {
  const bound = { resource, binding } as BoundResource
  const shown = shownSchemaOf(resource)
  return operationsOf(resource).map(
    ([name, operation]): ResourceRoute => ({
      ...withFieldPlaces(routeOf(bound, name, operation, shown)),
      origin: { ...bound, operation: name },
    }),
  )
}

/** A binding blames `body.FIELD`, wherever the operation takes that field. */
function withFieldPlaces(route: ApiRoute): ApiRoute {
  const placeOf = (field: string): string =>
    field.replace(/^body\.(\w+)/, (asGiven, name) =>
      hasMember(route.params, name) ? `path.${name}` : hasMember(route.query, name) ? `query.${name}` : asGiven,
    )
  const relocate = (error: unknown): never => {
    throw error instanceof RequestProblem
      ? new RequestProblem(error.fields.map(({ field, message }) => ({ field: placeOf(field), message })))
      : error
  }
  return { ...route, handle: (request) => route.handle(request).catch(relocate) }
}

interface ResourceRoute extends ApiRoute {
  readonly origin: BoundResource & { readonly operation: OperationName }
}

/** The resource and operation from which a route derives, if any. */
export const originOf = (route: ApiRoute | undefined): ResourceRoute['origin'] | undefined => (route as ResourceRoute | undefined)?.origin

/** One change of an item, whichever API asked for it. */
export interface ItemChange {
  readonly operation: Exclude<OperationName, 'list' | 'show'>
  /** The key, settings and options. */
  readonly fields: Fields
  readonly caller: Caller
  readonly isUpsert?: boolean | undefined
  readonly condition?: Condition | undefined
}

/** Plans a change. If another writer changes the item first, `commit` plans again, which checks the condition again too. */
export async function planChange<R extends Resource, Stored>(
  resource: R,
  binding: Binding<R, Stored>,
  change: ItemChange,
): Promise<Plan<unknown>> {
  const bound = { resource, binding } as BoundResource
  const first = await planAttempt(bound, change)
  const commit = async (): Promise<unknown> => {
    for (let attempt = 1; ; attempt++) {
      const plan = attempt === 1 ? first : await planAttempt(bound, change)
      try {
        return await plan.commit()
      } catch (error) {
        if (!(error instanceof StaleItem) || attempt === ATTEMPTS_MAX) throw error
      }
    }
  }
  return {
    ...first,
    commit: async () => {
      const result = await commit()
      await binding.afterWrite?.()
      return result
    },
  }
}

async function planAttempt(bound: BoundResource, { operation, fields, caller, isUpsert, condition }: ItemChange): Promise<Plan<unknown>> {
  const { resource, binding } = bound
  const key = pick(fields, keyFieldsOf(resource))
  const current = await binding.find(key, caller)
  const before = current === undefined ? undefined : binding.itemOf(current)
  // No list shows an expired item, so it must not stand in the way of a new one.
  const hasExpired = before !== undefined && binding.hasExpired?.(before) === true
  requireCondition(resource, key, before, hasExpired ? { ...condition, ifNoneMatch: undefined } : condition)
  if (before === undefined && (operation === 'delete' || (operation === 'update' && !isUpsert))) throw notFound(resource, key)
  if (before !== undefined && operation === 'create' && !isUpsert) throw exists(ERROR_CODES.conflict, resource, key)
  const given = pick(fields, itemFieldsOf(resource))
  const request = { caller, operation, given, options: pick(fields, Object.keys(resource.options ?? {})) }
  const checkedItem = async (): Promise<Fields> => {
    const item = operation === 'update' ? await (binding.merge?.(given, current) ?? mergeUpdate(resource, given, before)) : given
    return (await binding.check?.(item, { current, tenant: undefined, operation })) ?? item
  }
  const plan = await (operation === 'delete' ? binding.planDeletion(current, request) : binding.plan(await checkedItem(), current, request))
  return {
    effects: async (context) => (await plan.effects?.(context)) ?? [],
    commit: () => plan.commit(preconditionOf(bound, key, current)),
  }
}

/** Replaces the given settings. One that is a table of keys is merged, and null removes a key. A new item gets the defaults. */
export function mergeUpdate({ settings }: Resource, update: Fields, current: Fields | undefined): Fields {
  const base = current ?? Object.fromEntries(Object.entries(settings).map(([name, schema]) => [name, schema.safeParse(undefined).data]))
  const merged = Object.entries(update).map(([name, value]) => {
    const schema = settings[name]
    if (schema === undefined || !(innerOf(schema) instanceof z.ZodRecord) || !isJsonObject(value)) return [name, value]
    return [name, Object.fromEntries(Object.entries({ ...(base[name] as Fields), ...value }).filter(([, member]) => member !== null))]
  })
  return { ...base, ...Object.fromEntries(merged) }
}

export function requireCondition(
  resource: Resource,
  key: Fields,
  item: Fields | undefined,
  { ifMatch, ifNoneMatch }: Condition = {},
): void {
  // A proxy that compresses replies marks their tags as weak.
  const matches = (header: string): boolean =>
    item !== undefined && header.split(',').some((tag) => ['*', etagOf(resource, item)].includes(tag.trim().replace(/^W\//, '')))
  if (ifMatch !== undefined && !matches(ifMatch)) throw new StaleItem(resource, key)
  if (ifNoneMatch !== undefined && matches(ifNoneMatch)) throw exists(ERROR_CODES.preconditionFailed, resource, key)
}

function routeOf(bound: BoundResource, name: OperationName, operation: Operation, shown: z.ZodObject): ApiRoute {
  const { resource, binding } = bound
  const { method, path, ...shapes } = fieldsOf(resource, name, operation)
  const { tag, allowsNul, failures = [] } = resource
  const { summary, example, tenancy = resource.tenancy, isUpsert, hasNoReply = name === 'delete', hasCommitEffects } = operation
  const has = (part: keyof typeof shapes): boolean => Object.keys(shapes[part]).length > 0
  const common = {
    path,
    tag,
    summary,
    ...(tenancy && { tenancy }),
    ...(allowsNul && { allowsNul }),
    ...(has('params') && { params: z.object(shapes.params) }),
    ...(has('query') && { query: z.object(asQuery(shapes.query)) }),
  }
  const fieldsIn = ({ params, query, body }: Request): Fields => ({ ...params, ...query, ...body })
  const show = async (request: Request): Promise<Fields> => {
    const key = pick(fieldsIn(request), keyFieldsOf(resource))
    const stored = binding.cached?.(key, request.caller) ?? (await binding.find(key, request.caller))
    if (stored === undefined) throw notFound(resource, key)
    const item = binding.itemOf(stored)
    request.setEtag(etagOf(resource, item))
    return (await binding.show?.(stored, request.caller)) ?? withoutSecrets(resource, item)
  }
  const read = { ...common, method: 'get', role: operation.role ?? 'viewer' } as const
  if (name === 'show') return route({ ...read, reply: shown, failures: [ERROR_CODES.notFound, ...(operation.failures ?? [])] }, show)
  if (name === 'list') {
    const { omit } = operation
    const entry = omit ? z.object(select(shown.shape, (field) => !omit.includes(field))).meta({ id: `${resource.id}Summary` }) : shown
    const reply: z.ZodType = operation.isPaged ? pageOf(entry) : listOf(entry)
    return route({ ...read, reply }, async ({ query, caller }) => await binding.list(query, caller))
  }
  const risk = operation.risk ?? resource.risk
  const options = {
    ...common,
    method,
    role: operation.role ?? resource.role,
    risk,
    ...(operation.audit && { audit: operation.audit }),
    auditDetails: auditDetailsOf(resource),
    ...(has('body') && { body: z.strictObject(shapes.body).meta(example === undefined ? {} : { examples: [example] }) }),
    ...(!hasNoReply && { reply: hasCommitEffects ? shown.extend({ effects: risk === 'none' ? EFFECTS.optional() : EFFECTS }) : shown }),
    failures: [ERROR_CODES.notFound, ERROR_CODES.conflict, ERROR_CODES.preconditionFailed, ...failures],
  }
  return plannedRoute(options, async (request) => {
    const { caller, condition } = request
    const plan = await planChange(resource, binding, { operation: name, fields: fieldsIn(request), caller, isUpsert, condition })
    const commit = async (): Promise<Fields> => {
      const effects = ((await plan.commit()) ?? []) as readonly unknown[]
      const hasEffects = hasCommitEffects && (risk !== 'none' || effects.length > 0)
      return hasNoReply ? {} : { ...(await show(request)), ...(hasEffects && { effects }) }
    }
    return { ...plan, commit }
  })
}

export function shownSchemaOf({ id, scope, key, settings, secrets = [], state }: Resource): z.ZodObject {
  const visible = select({ ...scope, ...key, ...settings }, (name) => !secrets.includes(name))
  return z.object({ ...mapShape(visible, withoutDefault), ...state }).meta({ id })
}

/** The audit target of an item is its path. A name that looks like a URL with credentials is masked, as in the settings. */
export function targetOf({ path, key }: Resource, fields: Fields): string {
  const names = Object.keys(key)
  return [path, ...Object.values(maskSettings(pick(fields, names), names) as Fields).filter((value) => typeof value === 'string')].join('/')
}

export const publicFieldsOf = (resource: Resource): readonly string[] =>
  itemFieldsOf(resource).filter((name) => !resource.secrets?.includes(name))

function auditDetailsOf(resource: Resource): AuditDetails {
  const { key, settings, operations } = resource
  const keyIn: AuditDetails['params'] = ({ params, body }) => pick({ ...(isJsonObject(body) && body), ...params }, Object.keys(key))
  return {
    publicFields: publicFieldsOf(resource),
    params: keyIn,
    target: (request) => targetOf(resource, keyIn(request)),
    before: async (read) => {
      if (operations.show === undefined) return undefined
      return pick((await read(operations.show.path ?? itemPathOf(resource))) as Fields, Object.keys(settings))
    },
  }
}

export const notFound = (resource: Resource, key: Fields): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `there is no ${describeItem(resource, key)}`)

const exists = (code: PlatformError['code'], resource: Resource, key: Fields): PlatformError =>
  new PlatformError(code, `the ${describeItem(resource, key)} exists already`)
