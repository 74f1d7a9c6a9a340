/** Durations as text for people. */

export function renderDuration(seconds: number): string {
  const whole = Math.floor(seconds);
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  return `${Math.floor(whole / 3600)} h ${Math.floor((whole % 3600) / 60)} min`;
}

/** A time to live. Short times are more precise. */
export function renderTime(ms: number): string {
  if (ms < 10_000) return `${(ms / 1000).toFixed(ms % 1000 === 0 ? 0 : 1)} s`;
  const days = Math.floor(ms / 86_400_000);
  return days > 1 ? `${days} days` : renderDuration(ms / 1000);
}
