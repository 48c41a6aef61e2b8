// SPDX-License-Identifier: Apache-2.0
// What the commands need of the world outside: roles gives it to them, tests a fake.
import type { Clock } from '#base/port/clock'
import type { AdminRequest, HttpOutcome } from '#base/port/http'

/** A node as its configuration file describes it, seen from its own machine. */
export interface ConfiguredNode {
  readonly url: string
  /** The local token from the data directory; absent when it cannot be read. */
  readonly token?: string | undefined
  /** Of the operator admin; undefined when it cannot be read. */
  readonly password: string | undefined
  /** Why the local token is of no use. */
  readonly problem: string
}

export interface Shell {
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly clock: Clock
  /** Width of the terminal; undefined when the output goes elsewhere. */
  readonly columns: number | undefined
  out(text: string): void
  err(text: string): void
  send(request: AdminRequest): Promise<HttpOutcome>
  /** Saves an answer that is a backup, and reads it back: then the outcome is what it holds, as JSON. Rejects when it cannot be saved, or is not whole. */
  saveBackup(request: AdminRequest, place: string): Promise<HttpOutcome>
  /** Rejects with a sentence for the user when it can't be read. */
  readText(file: string): Promise<string>
  /** The file with the logins of this user; undefined when there is none. */
  readLogins(): Promise<string | undefined>
  writeLogins(text: string): Promise<void>
  /** Asks at the terminal without showing what is typed, or takes the next line of standard input. Undefined when nothing was given. */
  askSecret(prompt: string, isNew: boolean): Promise<string | undefined>
  /** Does not return when the configuration is wrong. */
  configured(file: string | undefined, settings: readonly string[]): Promise<ConfiguredNode>
}
