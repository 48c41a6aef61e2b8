// SPDX-License-Identifier: Apache-2.0
// A call from its arrival until its handler has finished.
import type { GrpcCall } from '#base/port/grpc'
import type { Access, ClientScope } from '#broker'
import type { Caller } from '../method.ts'
import { StatusError } from '../status.ts'
import type { Login } from './login.ts'

export class OpenCall implements Caller {
  readonly clientId: string
  readonly deadlineMs: number
  readonly login: Login
  readonly charge: Caller['charge']
  readonly trace: Caller['trace']
  #isClosed = false
  readonly #connection: Pick<Caller, 'isOverBudget'>
  #listeners: Set<() => void> | undefined

  constructor(
    call: GrpcCall,
    clientId: string,
    login: Login,
    connection: Pick<Caller, 'isOverBudget'>,
    { charge, trace }: Pick<Caller, 'charge' | 'trace'>,
  ) {
    this.trace = trace
    this.charge = charge
    this.#connection = connection
    this.clientId = clientId
    this.deadlineMs = call.deadlineMs
    this.login = login
    call.onClose(() => this.close())
  }

  /** True from the moment that the token expires. The scope's timer, which closes the call, can be a second or two later. */
  get isClosed(): boolean {
    return this.#isClosed || this.login.sasl.scope?.isExpired === true
  }

  get isOverBudget(): boolean {
    return this.#connection.isOverBudget
  }

  get scope(): ClientScope {
    const scope = this.login.sasl.authorizedScope
    if (scope === undefined) throw new StatusError('UNAUTHORIZED', 'the login was revoked or has expired')
    return scope
  }

  get access(): Access {
    return this.scope.access
  }

  whenClosed(listener: () => void): () => void {
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
    if (this.isClosed) queueMicrotask(() => this.close())
    return () => void this.#listeners?.delete(listener)
  }

  close(): void {
    const listeners = this.#listeners
    this.#isClosed = true
    this.#listeners = undefined
    for (const listener of listeners ?? []) listener()
  }
}
