// Loads pages on first use, to keep the initial download small.

import { h, type FunctionComponent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Rendered } from './html.ts'
import { ErrorState, Loading } from './status.tsx'

/**
 * Returns a component that lazily loads and renders the export `name` of the module that `load`
 * imports.
 */
export function later<File extends object, Name extends keyof File>(
  name: Name,
  load: () => Promise<File>,
): File[Name] {
  let page: File[Name] | undefined
  const Later = (props: object): Rendered => {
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
      <ErrorState
        title="This part of the page failed to load"
        error={{ message: 'The site may have been upgraded; reload the page.' }}
        retry={() => location.reload()}
      />
    ) : (
      <Loading />
    )
  }
  return Later as File[Name]
}
