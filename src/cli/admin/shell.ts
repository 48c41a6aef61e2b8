// SPDX-License-Identifier: Apache-2.0
// The I/O that `robustmq ctl` needs. `roles` implements it, and tests substitute a fake.
import type { Clock } from '#base/port/clock'
import type { AdminRequest, HttpOutcome } from '#base/port/http'
import type { JsonObject } from '#base/text/json'

/** The address and credentials of a local node, derived from its configuration. */
export interface ConfiguredNode {
  readonly url: string
  /** The local token from the data directory; absent when it cannot be read. */
  readonly token?: string | undefined
  /** The password of the operator `admin`; undefined if it cannot be read. */
  readonly password: string | undefined
  /** The explanation to show if the local token does not work. */
  readonly problem: string
}

/** A file that only the user can read. */
interface UserFile {
  /** Undefined if the file does not exist. */
  read(): Promise<string | undefined>
  write(text: string): Promise<void>
}

export interface Shell {
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly clock: Clock
  /** Width of the terminal; undefined when the output goes elsewhere. */
  readonly columns: number | undefined
  out(text: string): void
  err(text: string): void
  send(request: AdminRequest): Promise<HttpOutcome>
  /** Downloads and verifies a backup. The outcome's body is a JSON summary. Rejects if the backup cannot be saved or is incomplete. */
  saveBackup(request: AdminRequest, path: string): Promise<HttpOutcome>
  /** Rejects with a user-facing message if the file cannot be read or exceeds `bytesMax`, which is 1 MiB by default. '-' is standard input. */
  readText(file: string, bytesMax?: number): Promise<string>
  /** Reads a file of any size, or standard input for '-'. */
  readStream(file: string): AsyncIterable<Buffer>
  /** Rejects with a user-facing message if the file cannot be read. */
  sizeOf(file: string): Promise<number>
  /** Writes a new file, or standard output, and takes each chunk only when the last is written. A failure leaves no file. */
  writeStream(file: string | undefined, chunks: AsyncIterable<string>): Promise<void>
  /** Resolves on the next SIGINT, SIGTERM or SIGHUP, which then does not end the process. */
  interrupted(): Promise<void>
  /** Throws an error that names the file and line. */
  parseToml(file: string, text: string): JsonObject
  readonly logins: UserFile
  readonly contexts: UserFile
  /** Prompts without echo, or reads the next line of piped input. Returns undefined for empty input. */
  promptSecret(prompt: string, isNew: boolean): Promise<string | undefined>
  /** Asks a yes-or-no question. Undefined without a terminal. */
  readonly confirm?: ((question: string) => Promise<boolean>) | undefined
  /** Exits the process if the configuration is invalid. */
  configured(file: string | undefined, settings: readonly string[]): Promise<ConfiguredNode>
}
