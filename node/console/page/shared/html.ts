// Types of rendered content, shared by all components.

import type { ComponentChildren, VNode } from 'preact'

export type Rendered = VNode | VNode[]

export type Inside = ComponentChildren

export type { Tone } from './format.ts'
