// The user's display preferences. The daemon stores them, because each `gridnode open` uses a
// different port and browser storage is per port. The browser's copy applies until the daemon
// responds, so that the theme does not flash on reload.

import { call, currentSession } from './session.ts'

/** Preferences changed since the page was loaded. */
const chosen = new Map<string, string>()

/** Returns a preference, or '' if it is not set. */
export function preferenceOf(name: string): string {
  return (
    chosen.get(name) ??
    (currentSession()?.choices
      ? currentSession()!.choices![name]
      : localStorage.getItem(`gridnode ${name}`)) ??
    ''
  )
}

/** Sets a preference; '' resets it. */
export function setPreference(name: string, value: string): void {
  chosen.set(name, value)
  localStorage.setItem(`gridnode ${name}`, value)
  // An auditor's preferences stay in the browser. A failure to store one is harmless.
  if (currentSession()?.choices)
    void call('POST /v1/view/choices', { body: { name, value } }).catch(() => {})
}

/** Whether full dates and unrounded amounts are shown, for users who cannot use tooltips. */
export const isExact = (): boolean => preferenceOf('exact') === 'on'

/** Applies the light or dark theme, or the system default. */
export function applyTheme(): void {
  document.documentElement.dataset['colours'] = preferenceOf('colours')
}
