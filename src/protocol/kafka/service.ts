// SPDX-License-Identifier: Apache-2.0
// What answers one kind of request, and what it is told of the client that asks.
import type { Api } from './codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from './codec/field.ts'

/** What a client may do now. A refusal is counted and logged by the methods that begin with `may`. */
export interface Rights {
  /** Whether it may know that there is such a topic: it may read it or write to it. `filter` as in `mayRead`. Nothing is logged. */
  sees(topic: string, filter?: string): boolean
  /** `filter`: of a view; then the right to subscribe to the whole filter counts, unless a rule denies the name. */
  mayRead(topic: string, filter?: string): boolean
  /** Whoever may write to a topic may also create it. */
  mayWrite(topic: string): boolean
  /** To change the settings or partitions of a topic, to remove its records or itself. `filter` as in `mayRead`. */
  mayManage(topic: string, filter?: string): boolean
  /** What `mayRead` and `mayWrite` would answer, for a client that asks what it may do. Nothing is logged. */
  grants(topic: string, filter?: string): { readonly read: boolean; readonly write: boolean }
  /** Whether it may know that there is such a consumer group. Nothing is logged. */
  seesGroup(group: string): boolean
  mayUseGroup(group: string): boolean
}

/** Whether ACL rules keep the client from reading or writing some topics. Such a client has a partition quota. */
export function isRestricted(rights: Rights): boolean {
  const { read, write } = rights.grants('+')
  return !(read && write)
}

/** One connection. */
export interface Caller {
  /** IP address. */
  readonly address: string
  /** Undefined for an anonymous client. */
  readonly userName: string | undefined
  readonly isSuperuser?: boolean
  readonly rights: Rights
  /** Whether it has come in by the listener with TLS: it is told the addresses of that one. */
  readonly isTls: boolean
  /** The address of this node to which it has connected, without the port. */
  readonly localHost: string
  /** The client has left, or the node is stopping: nothing is to be waited for. What the client has sent before is still done. */
  readonly isClosed: boolean
  /** `closed` is called when `isClosed` becomes true, or soon if it is, unless the returned function is called before. */
  whenClosed(closed: () => void): () => void
  /** Ends the connection once all earlier answers have left, and logs why. */
  close(why: string): void
  /** Logs that something was refused, once for each client, sentence and minute. */
  refused(sentence: string, fields?: Readonly<Record<string, string | number | undefined>>): void
}

export interface Call {
  readonly caller: Caller
  readonly version: number
  /** As the request names it. */
  readonly clientId: string
  /** The service looks at no field of bytes of the request any more: another request may be received into that memory. It need not be called. */
  readonly releaseBytes: () => void
}

/** Undefined: the client gets no response. A rejection ends the connection; clients then ask for metadata and try again. */
export type Answer<Response extends Shape> = WrittenShape<Response> | undefined

export interface Service<Request extends Shape = Shape, Response extends Shape = Shape> {
  readonly api: Api<Request, Response>
  /**
   * The next requests of the same kind are begun while this one waits for its answer; it has to keep their order by itself. Requests of other kinds are begun
   * only when all before them are answered.
   */
  readonly overlaps: boolean
  answer(request: ReadShape<Request>, call: Call): Answer<Response> | Promise<Answer<Response>>
}

export const serve = <Request extends Shape, Response extends Shape>(
  api: Api<Request, Response>,
  answer: (request: ReadShape<Request>, call: Call) => NoInfer<Answer<Response> | Promise<Answer<Response>>>,
  { overlaps = false } = {},
): Service => ({ api, overlaps, answer }) as unknown as Service
