// The contents of the submit form. They survive visits to other pages, and all but the dropped
// files survive a reload. The copy is in session storage, which ends with the tab.

import { itemsOf, nothingDropped, type Dropped } from './dropped.ts'
import type { DraftText } from './parsed-draft.ts'

export interface Form extends DraftText {
  readonly dropped: Dropped
  /** The job that is being resubmitted. */
  readonly rerunOf?: string
  /** Inputs of an earlier job that the site no longer stores. */
  readonly gone?: { readonly job: string; readonly sizeBytes: number } | undefined
  /** Settings of the earlier job that were not copied. */
  readonly leftOut?: readonly string[] | undefined
  /** Names of the files and directories that the form had before a reload. */
  readonly lost?: readonly string[] | undefined
  /** The name of the template from which the form started. */
  readonly template?: string | undefined
}

export const emptyForm: Form = {
  script: '',
  fileName: 'script',
  args: '',
  options: {},
  dropped: nothingDropped,
}

type Storage = Pick<globalThis.Storage, 'getItem' | 'setItem' | 'removeItem'>

const lostNamesMax = 20
/** There may be 100,000 files, and every keystroke saves the form. */
const namesCache = new WeakMap<Dropped, readonly string[]>()

const keyOf = (user: string): string => `gridnode draft ${user}`

export function saveForm(storage: Storage, user: string, form: Form): void {
  const { dropped, ...rest } = form
  if (!namesCache.has(dropped)) {
    const names = itemsOf(dropped).map(({ name }) => name)
    namesCache.set(dropped, names.slice(0, lostNamesMax))
  }
  const names = namesCache.get(dropped)!
  try {
    storage.removeItem(keyOf(user))
    if (form === emptyForm) return
    storage.setItem(keyOf(user), JSON.stringify({ ...rest, ...(names[0] && { lost: names }) }))
  } catch {
    // Storage is full or disabled. The form still works, but does not survive a reload.
  }
}

export function loadForm(storage: Storage, user: string): Form {
  try {
    const text = storage.getItem(keyOf(user))
    return text === null ? emptyForm : { ...emptyForm, ...(JSON.parse(text) as Partial<Form>) }
  } catch {
    return emptyForm
  }
}
