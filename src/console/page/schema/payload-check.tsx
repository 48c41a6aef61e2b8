// SPDX-License-Identifier: Apache-2.0
// Form that validates a sample payload against a schema without publishing it.

import type { TargetedSubmitEvent } from 'preact'
import { useState } from 'preact/hooks'
import type { AdminApi } from '../../api/admin-api.ts'
import type { ValidationResult } from '../../api/types.ts'
import { TextAreaField } from '../../component/dialog-form.tsx'

interface PayloadCheckProps {
  readonly api: AdminApi
  /** The schema's API path. */
  readonly path: string
  readonly type: string
}

export function PayloadCheck({ api, path, type }: PayloadCheckProps) {
  const [verdict, setVerdict] = useState<ValidationResult>()
  /** Avro and Protobuf payloads are binary and are entered as base64. */
  const isText = type === 'json'
  const check = async (event: TargetedSubmitEvent<HTMLFormElement>): Promise<void> => {
    event.preventDefault()
    const payload = String(new FormData(event.currentTarget).get('payload'))
    const request = isText ? { payload } : { payload: payload.replace(/\s/g, ''), payloadEncoding: 'base64' }
    try {
      setVerdict(await api.apply<ValidationResult>('POST', `${path}/check`, request))
    } catch (failure) {
      setVerdict({ fits: false, problem: (failure as Error).message })
    }
  }
  return (
    <form class="panel fields" onSubmit={(event) => void check(event)}>
      <h2>Validate a payload</h2>
      <TextAreaField
        name="payload"
        label={isText ? 'Payload' : 'Payload in base64'}
        rows={4}
        placeholder={isText ? '{"temp": 21.5}' : 'CQAAAAAAgDVA'}
      />
      <div role="status">
        {verdict !== undefined && (
          <p class={`notice ${verdict.fits ? 'good' : 'bad'}`}>
            {verdict.fits ? 'The payload is valid.' : `Invalid payload: ${verdict.problem}`}
          </p>
        )}
      </div>
      <div class="choices">
        <button type="submit">Check</button>
      </div>
    </form>
  )
}
