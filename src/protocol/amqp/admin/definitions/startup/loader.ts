// SPDX-License-Identifier: Apache-2.0
// Loads amqp.definitions_file before the listeners open. Brokers take turns: otherwise a slow one could create again what a client of a
// faster one has already deleted (D-2949).
import { backoffMs } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import type { Component } from '#base/component'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { ignoreFailure, isPlatformError } from '#base/error'
import { userNameOf } from '#base/text/saslprep'
import { withAuditEntry } from '#contract/client/audit'
import { RequestProblem } from '#contract/http/route'
import type { AdminDeps } from '../../common-admin.ts'
import type { Definitions } from '../file-admin.ts'
import { planImport } from '../import-admin.ts'
import type { ImportReport } from '../report.ts'
import { inBatches } from '../topology-plan.ts'
import { addFileItems } from './file-items.ts'
import { Ledger } from './ledger.ts'
import { fileError, locateIn, readDefinitionsFile } from './read-file.ts'
import { Selection } from './selection.ts'

const RETRY = { initialMs: 100, maxMs: 2_000 }
const READ_DEADLINE_MS = 10_000
const LOGGED_WARNINGS_MAX = 100
const AUDITED = { api: 'node', action: 'load definitions', actor: '', login: 'local', address: '' } as const

export class DefinitionsLoader implements Component {
  readonly name = 'amqp definitions'
  readonly #deps: AdminDeps
  readonly #path: string
  readonly #ledger: Ledger
  readonly #sleeper: Sleeper
  #needsLock = false
  #isInterrupted = false
  /** Why the last attempt failed. */
  #obstacle: string | undefined

  /** The file belongs to the default tenant. Workers leave it to their node. */
  static isNeeded({ config, tenancy, cluster }: AdminDeps): boolean {
    const { amqp, roles } = config()
    return amqp.definitionsFile !== '' && roles.includes('broker') && tenancy.kind === 'default' && cluster?.parent === undefined
  }

  constructor(deps: AdminDeps) {
    this.#deps = deps
    this.#path = deps.config().amqp.definitionsFile
    this.#ledger = new Ledger(deps)
    this.#sleeper = new Sleeper(deps.ports.clock)
  }

  async start(): Promise<void> {
    const { ports, share, shared, managedSecurity } = this.#deps
    const { logger } = ports
    const { listed, file, text, warnings: ofFile } = await readDefinitionsFile(ports.files, this.#path, share)
    await addFileItems(this.#deps.fileItems, listed, share)
    await share.each(listed.users, ({ name }) => void this.#deps.users.ofDefinitionsFile.add(userNameOf(name)))
    await this.#ledger.open()
    const report = await this.#loadWithRetries(file, text)
    this.#obstacle = undefined
    if (report === undefined) return
    await managedSecurity.applyNow()
    const warnings = [...report.warnings, ...ofFile]
    for (const warning of warnings.slice(0, LOGGED_WARNINGS_MAX))
      logger.log('warn', 'the definitions file was not loaded exactly', { warning, warnings: warnings.length })
    if (file.users.length > 0 && shared.scopes.security.allowsAnonymous(DEFAULT_ADMISSION))
      logger.log('warn', 'the definitions file has users, but anonymous clients are accepted too; run robustmq ctl anonymous refuse')
    const created = Object.values(report.counts).reduce((sum, counts) => sum + counts.new, 0)
    logger.log('info', 'loaded the definitions', { file: this.#path, created })
  }

  interrupt(): void {
    this.#isInterrupted = true
    this.#sleeper.wake()
  }

  async stop(): Promise<void> {}

  unready(): string | undefined {
    return this.#obstacle
  }

  /** Resolves with undefined if the node is stopped meanwhile. */
  async #loadWithRetries(file: Definitions, text: string): Promise<ImportReport | undefined> {
    for (let retry = 0; !this.#isInterrupted; retry++) {
      try {
        return await this.#deps.imports.run(() => this.#load(file))
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (error.code.retry === 'never') throw fileError(this.#path, text, error)
        if (error.message !== this.#obstacle)
          this.#deps.ports.logger.log('info', 'waiting to load the definitions', { reason: error.message })
        this.#obstacle = error.message
        if (!this.#isInterrupted) await this.#sleeper.sleep(backoffMs(RETRY, retry))
      }
    }
    return undefined
  }

  async #load(file: Definitions): Promise<ImportReport> {
    if (!this.#needsLock) {
      const { isEmpty, report } = await this.#select(file)
      if (isEmpty) return report
      this.#needsLock = true
    }
    await this.#ledger.lock()
    try {
      const selection = await this.#select(file)
      if (!selection.isEmpty) await this.#import(file, selection)
      await this.#ledger.unlock()
      return selection.report
    } catch (error) {
      await this.#ledger.unlock().catch(ignoreFailure)
      throw error
    }
  }

  /** The ledger is read first, so that this node has every object and user that it lists. */
  async #select(file: Definitions): Promise<Selection> {
    const { topology, managedSecurity } = this.#deps
    await this.#ledger.upToDate()
    await topology.upToDate()
    await managedSecurity.permissions.upToDate(READ_DEADLINE_MS)
    await inBatches(file.users, ({ name }) => managedSecurity.users.refresh(userNameOf(name)))
    return await Selection.of(this.#deps, this.#ledger, file)
  }

  async #import(file: Definitions, selection: Selection): Promise<void> {
    const part = selection.filter(file)
    const { apply } = await planImport(this.#deps, part, selection.report, 'startup').catch((error: unknown) => {
      throw error instanceof RequestProblem ? locateIn(file, part, error) : error
    })
    await withAuditEntry(this.#deps.audit, { ...AUDITED, target: this.#path }, async () => {
      await apply()
      await this.#ledger.record(await selection.rows())
    })
  }
}
