/** Small drawings beside words. They say nothing that the words do not say. */
import type { JSX } from 'preact';

const STROKES = {
  ring: 'M12 3.500a8.500 8.500 0 0 1 7.800 5.100M20.500 12a8.500 8.500 0 0 1-12 7.700M5.200 17A8.500 8.500 0 0 1 8.300 4.400',
  load: 'M12 4v11m0 0-4.500-4.500M12 15l4.500-4.500M4.500 19.500h15',
  folder:
    'M3.500 7.500v10a1.500 1.500 0 0 0 1.500 1.500h14a1.500 1.500 0 0 0 1.500-1.500v-8A1.500 1.500 0 0 0 19 8h-7l-2-2.500H5A1.500 1.500 0 0 0 3.500 7z',
  file: 'M7 3.500h6.500L18 8v11.500a1 1 0 0 1-1 1H7a1 1 0 0 1-1-1v-15a1 1 0 0 1 1-1zM13.500 3.500V8H18',
  time: 'M3.500 16.500l4.500-6 4 4 5-8 3.500 5',
  good: 'M5 12.500l4.500 4.500L19 7.500',
  bad: 'M12 7v6m0 3.500v.100M10.300 4.200 2.800 17.300A2 2 0 0 0 4.500 20.300h15a2 2 0 0 0 1.700-3L13.700 4.200a2 2 0 0 0-3.400 0z',
  note: 'M12 11v5.500M12 7.600v.100M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18z',
  stop: 'M7 7h10v10H7z',
  again: 'M19.500 12a7.500 7.500 0 1 1-2.200-5.300M17.500 3v4h-4',
  pin: 'M9 3.500h6l-1 6 3.500 4h-11L10 9.500zM12 13.500V21',
  user: 'M12 4a3.500 3.500 0 1 0 0 7 3.500 3.500 0 0 0 0-7zM5 20a7 6 0 0 1 14 0',
  trash: 'M5 7h14M10 7V4.500h4V7M7 7l1 13h8l1-13',
  next: 'M9.500 5.500 16 12l-6.500 6.500',
  plus: 'M12 5v14M5 12h14',
  wait: 'M12 7v5l3 2M12 21a9 9 0 1 0 0-18 9 9 0 0 0 0 18z',
  lock: 'M7 11V8a5 5 0 0 1 10 0v3M5.500 11h13v9.500h-13z',
  check:
    'M12 3.500 5 6v5.500c0 4.500 3 7.500 7 9 4-1.500 7-4.500 7-9V6zM9 12l2.200 2.200L15.300 10',
} as const;

export type IconName = keyof typeof STROKES | 'brand';

export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  if (name === 'brand') return <Brand />;
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={STROKES[name]} />
    </svg>
  );
}

/** The icon of the page: three peers that share a ring. */
function Brand(): JSX.Element {
  return (
    <svg class="icon brand-icon" viewBox="0 0 32 32" aria-hidden="true">
      <path d="M16 5a11 11 0 0 1 9.500 5.500" />
      <path d="M27 16a11 11 0 0 1-16.500 9.500" />
      <path d="M5.600 19.500A11 11 0 0 1 9.500 7" />
    </svg>
  );
}
