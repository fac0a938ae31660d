// Prints subjects-javaNN.txt: java testdata/Subjects.java > testdata/subjects-java25.txt
// Each line has a DER subject in hex and its principal name in Kafka, URL-encoded if it has control characters.
import java.io.*;
import java.nio.charset.*;
import java.util.*;
import javax.security.auth.x500.X500Principal;

public class Subjects {
    static final int UTF8 = 12, NUMERIC = 18, PRINTABLE = 19, T61 = 20, IA5 = 22, BMP = 30;
    static final String CN = "2.5.4.3", OU = "2.5.4.11", DC = "0.9.2342.19200300.100.1.25", UID = "0.9.2342.19200300.100.1.1",
        EMAIL = "1.2.840.113549.1.9.1", SERIAL = "2.5.4.5";

    static byte[] der(int tag, byte[]... parts) {
        var body = new ByteArrayOutputStream();
        for (byte[] part : parts) body.writeBytes(part);
        var out = new ByteArrayOutputStream();
        out.write(tag);
        if (body.size() > 127) out.write(0x81);
        out.write(body.size());
        out.writeBytes(body.toByteArray());
        return out.toByteArray();
    }

    static byte[] attribute(String oid, int tag, String value) throws Exception {
        Charset charset = tag == BMP ? StandardCharsets.UTF_16BE : tag == T61 ? StandardCharsets.ISO_8859_1 : StandardCharsets.UTF_8;
        return der(0x30, new org.ietf.jgss.Oid(oid).getDER(), der(tag, value.getBytes(charset)));
    }

    static byte[] rdn(String oid, int tag, String value) throws Exception { return der(0x31, attribute(oid, tag, value)); }

    static void print(byte[]... rdns) throws Exception {
        byte[] subject = der(0x30, rdns);
        var name = new StringBuilder();
        new X500Principal(subject).getName().codePoints().forEach(c -> name.append(c < 32 || c == '%' ? "%%%02x".formatted(c) : Character.toString(c)));
        System.out.write((HexFormat.of().formatHex(subject) + " " + name + "|\n").getBytes(StandardCharsets.UTF_8));
    }

    public static void main(String[] arguments) throws Exception {
        print();
        print(rdn(CN, UTF8, "mail"), rdn(EMAIL, IA5, "a@b.test"));
        for (int arc : new int[] {3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 15, 17, 41, 42, 43, 44, 46, 65, 97}) print(rdn("2.5.4." + arc, UTF8, "ab"));
        for (String oid : List.of(DC, UID, "1.3.6.1.4.1.311.60.2.1.3", "2.999.1")) print(rdn(oid, IA5, "ab"));
        for (int tag : new int[] {UTF8, NUMERIC, PRINTABLE, T61, IA5, BMP}) print(rdn(CN, tag, "12"), rdn(SERIAL, tag, "34"));
        for (int tag : new int[] {UTF8, T61, BMP}) print(rdn(CN, tag, "J\u00fcrgen"));
        print(rdn(CN, T61, "J\u00c3\u00bcrgen"));
        for (String value : List.of("", " ", "   ", "a=b", "#a#b", "a,b+c", "\"a\"", "<a>;", "a\\b", "a\\=b", "  a  b  ", "\r a\r \r", "\ta\n",
            "a\0b", " \0 ", "a/b*?'%", "\u65e5\u672c \ud83d\ude00")) print(rdn(CN, UTF8, value));
        print(rdn(CN, BMP, "a\0"));
        print(rdn(EMAIL, IA5, "a".repeat(130)));
        print(rdn(DC, IA5, "org"), rdn(OU, UTF8, "b"), rdn(CN, UTF8, "x"), rdn(OU, UTF8, "a"));
        print(der(0x31, attribute(CN, UTF8, "a"), attribute(OU, UTF8, "b")));
        print(der(0x31, attribute(OU, UTF8, "b"), attribute(CN, UTF8, "a")));
        print(rdn(OU, UTF8, "c"), der(0x31, attribute(UID, UTF8, "u=1"), attribute(SERIAL, PRINTABLE, "7"), attribute(DC, IA5, "d")));
        print(rdn(CN, UTF8, "a"), der(0x31), rdn(OU, UTF8, "b"));
    }
}
