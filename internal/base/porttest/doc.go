// Package porttest gives tests the ports that they have to know before somebody listens there, or to keep while nobody does.
//
// Whoever can, listens at port 0 and asks which one it was. A port that was asked for so and closed again is anybody's: the
// system gives it to the next connection of any process, and tests of other packages run at the same time.
package porttest
