<?xml version="1.0" encoding="UTF-8"?>
<!-- Maven Central lacks Confluent's Java serializers. These two plugins of Apache Pinot contain their version 5.5.3. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>oncelog.conformance</groupId>
  <artifactId>confluent-serdes</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.pinot</groupId><artifactId>pinot-confluent-avro</artifactId><version>0.11.0</version><classifier>shaded</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.pinot</groupId><artifactId>pinot-protobuf</artifactId><version>0.12.0</version><classifier>shaded</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.3.1</version></dependency>
  </dependencies>
  <build>
    <pluginManagement>
      <plugins>
        <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId><version>3.8.1</version></plugin>
      </plugins>
    </pluginManagement>
  </build>
</project>
