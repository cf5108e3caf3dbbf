// Buttons, the action menu, form fields and dialogs.

import { cloneElement, isValidElement, type ButtonHTMLAttributes } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Inside, Rendered } from './html.ts'
import { Icon, type IconName } from './icon.tsx'

interface ButtonStyle {
  /** Secondary by default. A page has at most one primary button. */
  kind?: 'primary' | 'secondary' | 'danger' | undefined
  small?: boolean | undefined
  icon?: IconName | undefined
  children: Inside
}

const buttonClass = (kind = 'secondary', small = false): string =>
  `button ${kind}${small ? ' small' : ''}`

export function Button({
  kind,
  small,
  icon,
  children,
  ...others
}: ButtonStyle & ButtonHTMLAttributes<HTMLButtonElement>): Rendered {
  return (
    <button type="button" class={buttonClass(kind, small)} {...others}>
      {icon && <Icon name={icon} />}
      {children}
    </button>
  )
}

export function LinkButton({
  kind,
  small,
  icon,
  children,
  href,
}: ButtonStyle & { href: string }): Rendered {
  return (
    <a class={buttonClass(kind, small)} href={href}>
      {icon && <Icon name={icon} />}
      {children}
    </a>
  )
}

export function CsvButton(
  props: Pick<ButtonStyle, 'kind' | 'small'> & { onClick: () => void },
): Rendered {
  return (
    <Button icon="download" {...props}>
      Download CSV
    </Button>
  )
}

export interface MenuItem {
  readonly label: string
  readonly onSelect: () => void
  readonly isDanger?: boolean
}

const menuGap = 4

/** A button that opens a menu of rare actions. Renders nothing if there are none. */
export function ActionMenu({
  label = 'Actions',
  small,
  items,
}: {
  label?: string
  small?: boolean
  items: readonly (MenuItem | false | undefined)[]
}): Rendered | null {
  const id = useId()
  const button = useRef<HTMLButtonElement>(null)
  const menu = useRef<HTMLDivElement>(null)
  const [isOpen, setOpen] = useState(false)
  const available = items.filter((item) => !!item)
  if (available.length === 0) return null
  const open = (event: Event): void => {
    const list = menu.current!
    if (list.matches(':popover-open')) return
    // Opens the menu here, so that it is positioned and focused before it is painted.
    event.preventDefault()
    list.showPopover()
    const { top, bottom, right } = button.current!.getBoundingClientRect()
    const fitsBelow = bottom + menuGap + list.offsetHeight <= innerHeight
    const y = fitsBelow ? bottom + menuGap : Math.max(0, top - menuGap - list.offsetHeight)
    list.style.position = 'absolute'
    list.style.top = `${scrollY + y}px`
    list.style.left = `${scrollX + Math.max(menuGap, right - list.offsetWidth)}px`
    list.querySelector('button')!.focus({ preventScroll: true })
  }
  const close = (): void => {
    menu.current!.hidePopover()
    button.current!.focus()
  }
  const press = (event: KeyboardEvent): void => {
    if (event.key === 'Tab' || event.key === 'Escape') return close()
    const all = [...menu.current!.querySelectorAll('button')]
    const at = all.indexOf(event.target as HTMLButtonElement)
    const next = { ArrowDown: (at + 1) % all.length, ArrowUp: at - 1, Home: 0, End: -1 }[event.key]
    if (next === undefined) return
    event.preventDefault()
    all.at(next)!.focus()
  }
  return (
    <>
      <button
        ref={button}
        type="button"
        class={buttonClass('secondary', small)}
        popovertarget={id}
        aria-haspopup="menu"
        aria-expanded={isOpen}
        onClick={open}
      >
        {label}
        <Icon name="down" />
      </button>
      <div
        ref={menu}
        id={id}
        class="action-menu"
        popover="auto"
        role="menu"
        aria-label={label}
        onKeyDown={press}
        onToggle={() => setOpen(menu.current?.matches(':popover-open') ?? false)}
      >
        {available.map((item) => (
          <button
            key={item.label}
            type="button"
            role="menuitem"
            tabIndex={-1}
            class={item.isDanger ? 'danger' : undefined}
            onClick={() => {
              close()
              item.onSelect()
            }}
          >
            {item.label}
          </button>
        ))}
      </div>
    </>
  )
}

/** Labels one input, select or textarea. An error replaces the hint. */
export function Field({
  label,
  hint,
  error,
  wide,
  children,
}: {
  label: Inside
  hint?: Inside
  error?: Inside
  /** The field spans all columns of its group. */
  wide?: boolean | undefined
  children: Inside
}): Rendered {
  const id = useId()
  const message = error || hint
  const described = {
    'aria-describedby': message ? id : undefined,
    'aria-invalid': error ? true : undefined,
  }
  return (
    <div class={wide ? 'field wide' : 'field'}>
      <label>
        <span>{label}</span>
        {isValidElement(children) ? cloneElement(children, described) : children}
      </label>
      {message && (
        <p id={id} class={error ? 'refusal' : 'note'}>
          {message}
        </p>
      )}
    </div>
  )
}

/** Arranges fields in columns. */
export function FieldGroup({ title, children }: { title?: string; children: Inside }): Rendered {
  return (
    <fieldset class="field-group">
      {title && <legend>{title}</legend>}
      {children}
    </fieldset>
  )
}

/**
 * A modal dialog that is open while it is rendered. It contains a form: the submit button, or a
 * button of type `submit` among the actions, calls `onSubmit`.
 */
export function Dialog({
  title,
  actions,
  submitLabel,
  isDanger,
  closeLabel = 'Close',
  onSubmit,
  onClose,
  children,
}: {
  title: string
  actions?: Inside
  /** Adds the submit button. */
  submitLabel?: string
  isDanger?: boolean | undefined
  closeLabel?: string
  onSubmit?: (form: HTMLFormElement) => void
  onClose: () => void
  children?: Inside
}): Rendered {
  const id = useId()
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    dialog.current!.showModal()
    // A browser restores the focus when a dialog closes, but not when it is removed.
    return () =>
      queueMicrotask(() => {
        if (document.activeElement === document.body) opener?.focus()
      })
  }, [])
  const submit = (event: Event): void => {
    event.preventDefault()
    onSubmit?.(event.currentTarget as HTMLFormElement)
  }
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <h2 id={id}>{title}</h2>
      <form method="dialog" onSubmit={submit}>
        {children}
        <div class="row dialog-actions">
          <Button onClick={() => dialog.current!.close()}>{closeLabel}</Button>
          {actions}
          {submitLabel && (
            <Button type="submit" kind={isDanger ? 'danger' : 'primary'}>
              {submitLabel}
            </Button>
          )}
        </div>
      </form>
    </dialog>
  )
}
