// Line icons on a grid of 16 by 16. They are decorative: the text beside an icon names it.

import type { Rendered } from './html.ts'

const ring = 'M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13'

const iconPaths = {
  check: 'M3 8.5l3.5 3.5L13 4.5',
  cross: 'M4 4l8 8M12 4l-8 8',
  play: 'M5 3v10l8-5z',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  clock: `${ring}M8 4.5V8l2.5 1.5`,
  stop: `${ring}M3.5 12.5l9-9`,
  success: `${ring}M5 8.3l2.2 2.2L11 6`,
  error: `${ring}M5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4`,
  warning: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.1',
  info: `${ring}M8 7.5V11M8 5v.1`,
  help: `${ring}M6.2 6.3c.2-2.2 3.6-2.1 3.6 0C9.8 7.6 8 7.6 8 9M8 11.3v.1`,
  plus: 'M8 3v10M3 8h10',
  down: 'M4 6l4 4 4-4',
  download: 'M8 2v8M4.5 7L8 10.5 11.5 7M2.5 13.5h11',
  upload: 'M8 10.5v-8M4.5 5.5L8 2l3.5 3.5M2.5 13.5h11',
  retry: 'M13 8a5 5 0 1 1-1.7-3.7M12 1.5v3.3H8.7',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9M10.5 10.5L14 14',
  user: 'M8 2a2.7 2.7 0 1 0 0 5.4A2.7 2.7 0 0 0 8 2M2.5 14c.5-5.3 10.5-5.3 11 0',
  logout: 'M6.5 2.5h-4v11h4M6.5 8H14M11 5l3 3-3 3',
  file: 'M3.5 1.5H9l3.5 3.5v9.5h-9zM9 1.5V5h3.5',
  overview: 'M2 2h5v7H2zM10 2h4v3h-4zM10 8h4v6h-4zM2 12h5v2H2z',
  list: 'M6 4h8M6 8h8M6 12h8M2.5 4h.1M2.5 8h.1M2.5 12h.1',
  server: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.8h.1M4.5 11.3h.1',
  chart: 'M3 14V9M8 14V2.5M13 14V6',
  card: 'M1.5 3.5h13v9h-13zM1.5 6.5h13M4 10h3',
  shield: 'M8 1.5l5.5 2c0 6-1.5 9-5.5 11c-4-2-5.5-5-5.5-11zM5.8 7.5l1.7 1.7 2.8-3.2',
} as const

export type IconName = keyof typeof iconPaths

export function Icon({ name }: { name: IconName }): Rendered {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={iconPaths[name]} />
    </svg>
  )
}
