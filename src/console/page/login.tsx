// SPDX-License-Identifier: Apache-2.0
// The login form, as a page and as a dialog.
import type { TargetedSubmitEvent } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type Login, logIn } from '../api/admin-api.ts'
import { continueSso, findSsoConsole, isSsoInProgress, startSso } from '../api/single-sign-on.ts'

interface LoginProps {
  readonly onLogin: (login: Login) => void
}

export const LoginPage = ({ notice, onLogin }: LoginFormProps) => (
  <main class="login">
    <LoginForm notice={notice} onLogin={onLogin} />
  </main>
)

/** Shown over the current page when the login expires, so the page keeps its state. */
export function LoginDialog({ onLogin }: LoginProps) {
  const dialog = useRef<HTMLDialogElement>(null)
  const open = (): void => dialog.current?.showModal()
  useEffect(open, [])
  return (
    // The console is unusable without a login, so closing the dialog reopens it.
    <dialog ref={dialog} class="login" aria-label="Log in again" onClose={open}>
      <LoginForm notice="Your login has expired. Log in again to continue." onLogin={onLogin} />
    </dialog>
  )
}

interface LoginFormProps extends LoginProps {
  /** Explains why a new login is needed; empty for the first login. */
  readonly notice: string
}

function LoginForm({ notice, onLogin }: LoginFormProps) {
  const [error, setError] = useState('')
  const [isBusy, setBusy] = useState(isSsoInProgress)
  const [ssoConsole, setSsoConsole] = useState<string>()
  const showFailure = (failure: unknown): void => setError((failure as Error).message)

  useEffect(() => {
    // Without an answer, the form offers only the password.
    findSsoConsole().then(setSsoConsole, () => undefined)
    if (!isSsoInProgress()) return
    void continueSso()
      .then((login) => login && onLogin(login), showFailure)
      .finally(() => setBusy(false))
  }, [])

  const submit = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form)
    setBusy(true)
    setError('')
    try {
      onLogin(await logIn(String(fields.get('username')), String(fields.get('password'))))
    } catch (failure) {
      showFailure(failure)
      form.querySelector<HTMLInputElement>('[name=password]')?.select()
    } finally {
      setBusy(false)
    }
  }
  const onSubmit = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    void submit(event.currentTarget)
  }

  return (
    <form class="panel" onSubmit={onSubmit}>
      <h1>
        <img src="console/icon.svg" alt="" width="28" height="28" />
        RobustMQ
      </h1>
      {notice !== '' && <p class="notice">{notice}</p>}
      <label>
        User name
        <input name="username" defaultValue="admin" autocomplete="username" autocapitalize="none" spellcheck={false} required />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" required autofocus />
      </label>
      <p class="problem" role="alert">
        {error}
      </p>
      <button type="submit" class="main" disabled={isBusy}>
        Log in
      </button>
      {ssoConsole !== undefined && (
        <button type="button" disabled={isBusy} onClick={() => void startSso(ssoConsole).catch(showFailure)}>
          Sign in with SSO
        </button>
      )}
      <p class="muted small">
        The initial password of <code>admin</code> is in the file <code>admin-password</code> in the data directory of the node.
      </p>
    </form>
  )
}
