// SPDX-License-Identifier: Apache-2.0
// What a rescue asks of its child process.
import type { LoadedConfig } from '#base/config/load'
import type { LogId } from '#contract/client/engine-client'
import type { DefiningRow, RescueRequest } from '#contract/client/rescue'
import type { TenantId } from '#contract/record/tenant'

export interface CopySetup {
  /** The parent node's settings. */
  readonly settings: LoadedConfig['settings']
  readonly directory: string
  readonly tenant: { readonly id: TenantId; readonly name: string }
  readonly request: RescueRequest
}

export interface PointChoice {
  /** The cluster's names in the archive, the oldest first. */
  readonly owners: readonly string[]
  readonly id: string | undefined
  readonly atMs: number | undefined
  /** Selects the point if neither `id` nor `atMs` does. Without any of the three, the newest is taken. */
  readonly row: DefiningRow | undefined
  /** When the object was deleted, if that is known. */
  readonly deletedAtMs: number | undefined
}

export interface Located extends Pick<PointChoice, 'owners'> {
  readonly id: string
  readonly logs: readonly LogId[]
  readonly notes: readonly string[]
}

export interface OpenedCopy {
  /** The id of the point, or the time of the file. */
  readonly id: string
  readonly title: string
  readonly takenAtMs: number
  readonly notes: readonly string[]
}

export interface CopyCalls {
  configure(setup: CopySetup): Promise<void>
  /** What the process is doing, for the operator. */
  step(): Promise<string>
  /** Restores the point's metadata, and asks the source for the object's logs. The process is then of no further use. */
  locate(choice: PointChoice): Promise<Located>
  openPoint(located: Located): Promise<OpenedCopy>
  /** Resolves when the restore has taken the next part of the backup file. */
  feed(part: Buffer): Promise<void>
  /** Call after the last part. */
  openFile(): Promise<OpenedCopy>
  /** Calls a method of the kind's source, once the copy is open. */
  source(name: string, values: readonly unknown[]): Promise<unknown>
}

/** A running child process. */
export interface CopyProcess {
  readonly copy: CopyCalls
  /** Continues with a new process. */
  restart(): Promise<void>
  /** Ends the process, and removes its directory. */
  close(): Promise<void>
}

/** An object whose methods all go through `call`. */
export const remote = <Methods extends object>(call: (method: string, values: readonly unknown[]) => Promise<unknown>): Methods =>
  new Proxy({} as Methods, { get: (_, method: string) => (method === 'then' ? undefined : (...values: unknown[]) => call(method, values)) })
