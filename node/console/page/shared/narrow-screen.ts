// Tells a component whether the screen is as narrow as a phone's.

import { useEffect, useState } from 'preact/hooks'

const narrowScreen = matchMedia('(max-width: 46rem)')

export function useNarrow(): boolean {
  const [isNarrow, setNarrow] = useState(narrowScreen.matches)
  useEffect(() => {
    const update = (): void => setNarrow(narrowScreen.matches)
    // The width may have changed since the first render.
    update()
    narrowScreen.addEventListener('change', update)
    return () => narrowScreen.removeEventListener('change', update)
  }, [])
  return isNarrow
}
