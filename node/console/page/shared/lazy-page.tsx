// Pages that are loaded when they are first opened, so that the first page is small.

import { h, type FunctionComponent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Shown } from './html.ts'

/** Gives a component that is used like the one of that name in the file which `load` imports. */
export function later<File extends object, Name extends keyof File>(
  name: Name,
  load: () => Promise<File>,
): File[Name] {
  let page: File[Name] | undefined
  const Later = (props: object): Shown => {
    const [state, setState] = useState<'there' | 'gone' | undefined>(page && 'there')
    useEffect(() => {
      if (page) return
      load().then(
        (loaded) => {
          page = loaded[name]
          setState('there')
        },
        () => setState('gone'),
      )
    }, [])
    if (page) return h(page as FunctionComponent, props)
    return state === 'gone' ? (
      <p class="refusal" role="alert">
        This part of the page did not come. The site may have another version now: load the page
        again.
      </p>
    ) : (
      <span />
    )
  }
  return Later as File[Name]
}
