// Tracks the time since the user's last input. The page polls the daemon on its own, and that must
// not keep an idle administrator logged in.

let usedMs = performance.now()

for (const eventName of ['pointerdown', 'keydown', 'wheel']) {
  addEventListener(eventName, () => (usedMs = performance.now()), { capture: true, passive: true })
}

export function idleSeconds(): number {
  return Math.floor((performance.now() - usedMs) / 1_000)
}
