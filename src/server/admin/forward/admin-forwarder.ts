// SPDX-License-Identifier: Apache-2.0
// Forwards a request on the admin port to a node that has the role it needs. That node authenticates, authorizes and audits the request as if it had come directly (D-037).
//
// The serving node speaks first. Until then nothing has been sent and the next node can be tried; afterwards the request is never repeated.
import { type Context, Hono } from 'hono'
import * as z from 'zod'
import { ignoreFailure, isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterRoster, ServingRole } from '#contract/client/cluster/cluster-roster'
import type { DuplexHandler, RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { problemOf, problemResponse } from '../problem.ts'
import { HttpExchange } from './http-exchange.ts'

const SERVICE = 'AdminHttp'
const METHOD = 'forward'
const ACCEPT_MS = 10_000
/** Names the node that answered a forwarded request. */
const SERVED_BY_HEADER = 'robustmq-served-by'

const MESSAGE = z.object({ headers: z.array(z.tuple([z.string(), z.string()])), hasBody: z.boolean() })
const ACCEPTED = z.object({})
const REQUEST = MESSAGE.extend({ method: z.string(), url: z.string(), address: z.string() })
const RESPONSE = MESSAGE.extend({ status: z.number().int().min(200).max(599) })

export interface ForwardingPeers {
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'duplex'>
  readonly roster: Pick<ClusterRoster, 'serving'>
}

export interface Destination {
  /** In order of preference. */
  readonly roles: readonly ServingRole[]
  /** Whether this node serves the request itself when no node with one of the roles is reachable. */
  readonly hasLocalFallback: boolean
}

export interface ForwardingOptions extends ForwardingPeers {
  readonly clock: Clock
  /** Undefined for a request that this node serves. */
  readonly destinationOf: (method: string, url: URL) => Destination | undefined
  readonly addressOf: (context: Context) => string
  /** Turns an Authorization header into one that other nodes accept. */
  readonly forwardedAuthorization: (authorization: string) => string
}

interface ForwardedEnvironment {
  readonly callerAddress?: string
}

/** The original caller's address if another node forwarded the request. */
export const relayedAddressOf = ({ env }: Context): string | undefined => (env as ForwardedEnvironment | undefined)?.callerAddress

/** Serves `app` to other nodes, and returns the app for the admin port. A forwarded request goes straight to `app`, so it cannot loop. */
export function withForwarding(app: Hono, options: ForwardingOptions): Hono {
  const accept: DuplexHandler = (stream) => {
    const exchange = new HttpExchange(() => stream)
    serve(app, exchange).then(
      () => exchange.end(),
      (error: unknown) => exchange.end(new PlatformError(ERROR_CODES.invalid, messageOf(error))),
    )
    return exchange
  }
  options.server.register(SERVICE, { unary: new Map(), serverStream: new Map(), duplex: new Map([[METHOD, accept]]) })
  return new Hono().all('*', async (context) => (await forward(context, options)) ?? app.fetch(context.req.raw, context.env))
}

async function serve(app: Hono, exchange: HttpExchange): Promise<void> {
  await exchange.send({}, null)
  const { method, url, headers, hasBody, address } = await exchange.receiveHead(REQUEST)
  const body = hasBody ? exchange.receiveBody() : null
  const request = new Request(url, { method, headers, body, duplex: 'half', signal: exchange.signal })
  const response = await app.fetch(request, { callerAddress: address } satisfies ForwardedEnvironment)
  await exchange.send({ status: response.status, ...headOf(response) }, response.body)
}

/** Returns undefined if the request should be served locally. */
async function forward(context: Context, options: ForwardingOptions): Promise<Response | undefined> {
  const request = context.req.raw
  const destination = options.destinationOf(request.method, new URL(request.url))
  if (destination === undefined) return undefined
  const head = requestHeadOf(context, options)
  // The order is fixed, so that a caller reads its own writes.
  for (const node of new Set(destination.roles.flatMap((role) => options.roster.serving(role)))) {
    const exchange = await connect(node, options)
    if (exchange !== undefined) return await relay(request, head, node, exchange)
  }
  if (destination.hasLocalFallback) return undefined
  const detail = `this request needs a node with the role ${destination.roles.join(' or ')} and an open admin port, and none is reachable; robustmq ctl cluster status lists the nodes`
  return problemResponse(problemOf(ERROR_CODES.notReady, detail))
}

/** Undefined when the node is unreachable or has no admin port. */
async function connect(node: number, { client, clock }: ForwardingOptions): Promise<HttpExchange | undefined> {
  const exchange = new HttpExchange((listener) => client.duplex(node, `${SERVICE}/${METHOD}`, listener))
  const timeout = clock.after(ACCEPT_MS, () => exchange.end())
  const accepted = await exchange.receiveHead(ACCEPTED).catch(ignoreFailure)
  timeout.cancel()
  if (accepted !== undefined) return exchange
  exchange.end()
  return undefined
}

async function relay(request: Request, head: z.input<typeof REQUEST>, node: number, exchange: HttpExchange): Promise<Response> {
  const { body, signal } = request
  const abandon = (): void => exchange.end()
  if (signal.aborted) abandon()
  signal.addEventListener('abort', abandon)
  // Not awaited: a refusal arrives before the body has been read. The rest of the body must stay open for the refusal to be delivered.
  void exchange.send(head, body?.pipeThrough(new TransformStream(), { preventCancel: true }) ?? null)
  try {
    const { status, headers, hasBody } = await exchange.receiveHead(RESPONSE)
    const servedBy = { [SERVED_BY_HEADER]: String(node) }
    return new Response(hasBody ? exchange.receiveBody(abandon) : null, {
      status,
      headers: { ...Object.fromEntries(headers), ...servedBy },
    })
  } catch (error) {
    abandon()
    if (!isPlatformError(error)) throw error
    return problemResponse(
      problemOf(ERROR_CODES.outcomeUnknown, `the request was forwarded to node ${node}, which did not answer: ${error.message}`),
    )
  }
}

function requestHeadOf(context: Context, { addressOf, forwardedAuthorization }: ForwardingOptions): z.input<typeof REQUEST> {
  const { method, url, raw } = context.req
  const { headers, hasBody } = headOf(raw)
  return {
    method,
    url,
    hasBody,
    address: addressOf(context),
    headers: headers.map(([name, value]) => [name, name === 'authorization' ? forwardedAuthorization(value) : value]),
  }
}

const headOf = ({ headers, body }: Request | Response): z.input<typeof MESSAGE> => ({ headers: [...headers], hasBody: body !== null })
