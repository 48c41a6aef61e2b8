// SPDX-License-Identifier: Apache-2.0
// A receipt handle names a lease, so any broker can settle it. The group and topic come from the request, where they are authorized.
import type { LogId } from '#contract/client/engine-client'
import type { Receipt } from '#contract/client/range-queue-client'
import { StatusError } from '../status.ts'

export interface Handle extends Receipt {
  readonly log: LogId
  readonly isPush: boolean
}

const FORMAT = /^([ps])\.(\d{1,9})\.(\d{1,15})\.([1-9]\d{0,8})\.([\w-]{0,16})$/

export const formatHandle = ({ isPush, log, position, attempt, owner }: Handle): string =>
  `${isPush ? 'p' : 's'}.${log}.${position}.${attempt}.${owner}`

export function parseHandle(text: string): Handle {
  const [, type, log, position, attempt, owner] = FORMAT.exec(text) ?? []
  if (owner === undefined) throw new StatusError('INVALID_RECEIPT_HANDLE', 'the receipt handle is malformed')
  return { isPush: type === 'p', log: Number(log), position: Number(position), attempt: Number(attempt), owner }
}
